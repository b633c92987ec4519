package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/engineclient"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// Labels of the engine's networks that belong to networks of the cluster.
const (
	LabelNetworkNode = "miniswarm.node.id"
	LabelNetworkID   = "miniswarm.network.id"
	LabelNetworkName = "miniswarm.network.name"
)

const (
	optionBridgeName = "com.docker.network.bridge.name"
	optionMTU        = "com.docker.network.driver.mtu"
	vxlanOverhead    = 50
)

// networkLimit limits calls of the data plane to the engine. Changes of routes must not wait for an engine that
// hangs.
const networkLimit = 5 * time.Second

// predefined returns the name of the engine's own network (host, bridge or none), if n stands for one.
func predefined(n swarm.Network) (name string, ok bool) {
	if isLocal(n) {
		return "", false
	}
	driver := n.DriverState.Name
	if n.Spec.DriverConfiguration != nil {
		driver = cmp.Or(n.Spec.DriverConfiguration.Name, driver)
	}
	switch driver {
	case network.NetworkHost, network.NetworkBridge:
		return driver, true
	case "null":
		return network.NetworkNone, true
	}
	return "", false
}

// Bridge returns the bridge network that the engine needs for a network of the cluster. gateway is this node's
// address in the network, with the prefix length. Without a data plane gateway is invalid, and the engine chooses
// bridge and subnet.
func Bridge(n swarm.Network, gateway netip.Prefix) ingress.BridgeNetwork {
	b := ingress.BridgeNetwork{ID: n.ID, Name: n.Spec.Name, MTU: NetworkMTU(n), Internal: n.Spec.Internal}
	if gateway.IsValid() {
		b.Ingress = n.Spec.Ingress
		b.Bridge, b.Subnet, b.Gateway = plan.BridgeName(n.ID), gateway.Masked(), gateway.Addr()
		if !b.Ingress {
			b.Subnet6 = dualstack.Of(&n).V6
		}
	}
	return b
}

// NetworkMTU returns the MTU inside containers: the driver option's value less the overhead of VXLAN, as in Swarm.
func NetworkMTU(n swarm.Network) int {
	for _, options := range []map[string]string{driverOptions(n.Spec.DriverConfiguration), n.DriverState.Options} {
		if mtu, err := strconv.Atoi(options[optionMTU]); err == nil && mtu > vxlanOverhead {
			return mtu - vxlanOverhead
		}
	}
	return plan.DefaultMTU
}

func driverOptions(d *swarm.Driver) map[string]string {
	if d == nil {
		return nil
	}
	return d.Options
}

// networkOptions returns the options with which the engine creates a network.
func networkOptions(b ingress.BridgeNetwork, nodeID, engineVersion string) network.CreateOptions {
	o := network.CreateOptions{
		Driver:   network.NetworkBridge,
		Internal: b.Internal,
		Labels:   map[string]string{LabelNetworkNode: nodeID, LabelNetworkID: b.ID, LabelNetworkName: b.Name},
		Options:  b.DriverOptions(engineVersion),
	}
	if b.Bridge == "" {
		delete(o.Options, optionBridgeName)
		return o
	}
	o.IPAM = &network.IPAM{
		Driver: "default",
		Config: []network.IPAMConfig{{Subnet: b.Subnet.String(), Gateway: b.Gateway.String()}},
	}
	if b.Subnet6.IsValid() {
		gateway := dualstack.Subnets{V4: b.Subnet, V6: b.Subnet6}.To6(b.Gateway)
		o.EnableIPv6 = new(true)
		o.IPAM.Config = append(o.IPAM.Config, network.IPAMConfig{Subnet: b.Subnet6.String(), Gateway: gateway.String()})
	}
	return o
}

// bridgeOf returns the bridge network that an engine's network was created for.
func bridgeOf(n network.Inspect) ingress.BridgeNetwork {
	b := ingress.BridgeNetwork{
		ID:       n.Labels[LabelNetworkID],
		Name:     n.Labels[LabelNetworkName],
		Bridge:   n.Options[optionBridgeName],
		Internal: n.Internal,
	}
	b.MTU, _ = strconv.Atoi(n.Options[optionMTU])
	for _, c := range n.IPAM.Config {
		switch subnet, _ := netip.ParsePrefix(c.Subnet); {
		case b.Bridge == "":
		case subnet.Addr().Is6():
			b.Subnet6 = subnet
		default:
			b.Subnet = subnet
			b.Gateway, _ = netip.ParseAddr(c.Gateway)
		}
	}
	return b
}

// Networks makes and removes the engine's networks for the cluster's networks, on one node. Tasks use it when they
// are prepared, and the data plane uses it as ingress.Networks. It is safe for concurrent use.
type Networks struct {
	*networksSetup

	engine Engine
	nodeID string
	// busy is full while networks are made or removed, so that two tasks do not make the same one. It is not a
	// mutex, because the data plane must be able to stop waiting.
	busy chan struct{}
	// needed is called while busy is full; see ProtectNeeded.
	needed atomic.Pointer[func(networkID string) bool]
}

// networksSetup has fields of [Networks]. They are behind a pointer, so that the type stays comparable.
type networksSetup struct {
	// Check may refuse a network before it is made. It may be nil, and must be set before the first call.
	Check func(ingress.BridgeNetwork) error
	// IPv6 is nil on a node without a data plane. It must be set before the first call.
	IPv6 IPv6
	// HasDevice reports whether the machine has a network device, normally [HasDevice]. It may be nil, and must be set
	// before the first call.
	HasDevice func(name string) bool

	withIPv6 sync.Map // ids of the networks that Make has found or made with IPv6
}

var _ ingress.Networks = (*Networks)(nil)

// NewNetworks returns the networks of a node on an engine.
func NewNetworks(e Engine, nodeID string) *Networks {
	return &Networks{networksSetup: &networksSetup{}, engine: e, nodeID: nodeID, busy: make(chan struct{}, 1)}
}

// ProtectNeeded makes Remove keep the networks for which needed returns true. The data plane removes networks by a
// table that may be outdated: a container may have been attached since. Engines remove a network although containers on
// it are being created or were never started. needed is called before each removal, from any goroutine, and must not
// call ns.
func (ns *Networks) ProtectNeeded(needed func(networkID string) bool) { ns.needed.Store(&needed) }

// lock waits until no other call makes or removes networks. Call unlock at the end.
func (ns *Networks) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case ns.busy <- struct{}{}:
		return func() { <-ns.busy }, nil
	case <-ctx.Done():
		return nil, engineclient.WithText("the Docker Engine is still busy with an earlier network change", context.Cause(ctx))
	}
}

// List implements ingress.Networks.
func (ns *Networks) List(ctx context.Context) ([]ingress.BridgeNetwork, error) {
	ctx, cancel := context.WithTimeout(ctx, networkLimit)
	defer cancel()
	list, err := ns.engine.Networks(ctx, LabelNetworkNode, ns.nodeID)
	if err != nil {
		return nil, err // the caller names the operation
	}
	var out []ingress.BridgeNetwork
	for _, n := range list {
		b := bridgeOf(n)
		if ns.lost(b) {
			b.Gateway = netip.Addr{} // it is on no device; the data plane then calls Ensure
		}
		out = append(out, b)
	}
	return out, nil
}

// lost reports whether the bridge of a network is missing. An engine that cannot restore a network at its start keeps
// it in its list, but never makes its bridge again.
func (ns *Networks) lost(b ingress.BridgeNetwork) bool {
	return ns.HasDevice != nil && b.Bridge != "" && !ns.HasDevice(b.Bridge)
}

// HasDevice reports whether this machine has a network device of that name. In doubt it has.
func HasDevice(name string) bool {
	const settings = "/proc/sys/net/ipv4/conf/" // unlike /sys, this follows the reader's network namespace
	_, err := os.Stat(settings + name)
	_, allErr := os.Stat(settings + "all")
	return !errors.Is(err, fs.ErrNotExist) || allErr != nil
}

// Ensure implements ingress.Networks. It waits for networkLimit at most, but the work goes on and keeps the lock, until
// ctx ends or for engineclient.CallTimeout. The engine would finish an abandoned request anyway, and a second one would collide with
// it.
func (ns *Networks) Ensure(ctx context.Context, b ingress.BridgeNetwork) error {
	expired := time.After(networkLimit)
	locking, cancel := context.WithTimeout(ctx, networkLimit)
	defer cancel()
	unlock, err := ns.lock(locking)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() {
		defer unlock()
		ctx, cancel := context.WithTimeout(ctx, engineclient.CallTimeout)
		defer cancel()
		_, err := ns.makeLocked(ctx, b)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-expired:
		return engineclient.WithText("the Docker Engine is still creating the network", context.DeadlineExceeded)
	}
}

// Make makes the engine's network, if there is none, and returns its name. The name is that of the cluster's
// network. If another network has that name, a part of the id is added.
// An existing network with other addresses is replaced. It has them because the node has left and joined the cluster
// again. A network of another node id is replaced too if its addresses overlap: this machine was that node before.
func (ns *Networks) Make(ctx context.Context, b ingress.BridgeNetwork) (name string, err error) {
	unlock, err := ns.lock(ctx)
	if err != nil {
		return "", err
	}
	defer unlock()
	return ns.makeLocked(ctx, b)
}

func (ns *Networks) makeLocked(ctx context.Context, b ingress.BridgeNetwork) (name string, err error) {
	list, err := ns.engine.Networks(ctx, LabelNetworkNode, "")
	if err != nil {
		return "", fmt.Errorf("cannot look up network %s in this node's Docker Engine: %w", b.Name, err)
	}
	for _, have := range list {
		if name, err := ns.reuseOrRemove(ctx, have, b); name != "" || err != nil {
			return name, err
		}
	}
	if ns.Check != nil {
		if err := ns.Check(b); err != nil {
			return "", err
		}
	}
	info, err := ns.engine.Info(ctx)
	if err == nil && b.Bridge != "" && Rootless(info) {
		err = ErrRootless
	}
	if err != nil {
		return "", fmt.Errorf("cannot create network %s: %w", b.Name, err)
	}
	if b.Subnet6.IsValid() && (ns.IPv6 == nil || b.MTU < dualstack.MinMTU || ns.IPv6.Prepare(ctx) != nil) {
		b.Subnet6 = netip.Prefix{} // on this machine, the network's containers work with IPv4 alone
	}
	ns.noteIPv6(b.ID, b.Subnet6.IsValid())
	return ns.create(ctx, b, networkOptions(b, ns.nodeID, info.ServerVersion))
}

// create creates a network under the first free name, and returns that name. If the engine refuses because it has just
// finished an earlier request for the same network, such as one from before the daemon's restart, that network is used.
func (ns *Networks) create(ctx context.Context, b ingress.BridgeNetwork, want network.CreateOptions) (string, error) {
	name := b.Name
	switch name {
	case network.NetworkDefault, network.NetworkHost, network.NetworkNone, network.NetworkBridge:
		name = distinctName(b)
	}
	for {
		_, err := ns.engine.CreateNetwork(ctx, name, want)
		if err == nil {
			return name, nil
		}
		list, listErr := ns.engine.Networks(ctx, LabelNetworkID, b.ID)
		if listErr != nil {
			return "", fmt.Errorf("%w; looking it up failed too: %w", createNetworkError(name, err), listErr)
		}
		for _, have := range list {
			sameAddresses := b.Bridge == "" || bridgeOf(have).Same(b)
			if sameAddresses && maps.Equal(have.Labels, want.Labels) {
				return have.Name, nil
			}
		}
		if !cerrdefs.IsConflict(err) || name != b.Name {
			return "", createNetworkError(name, err)
		}
		name = distinctName(b)
	}
}

// createNetworkError explains the engine's refusal to create a network.
func createNetworkError(name string, err error) error {
	if strings.Contains(err.Error(), "Pool overlaps") {
		return fmt.Errorf("cannot create network %s: %w; another network in this node's 'docker network ls' uses "+
			"these addresses: remove that one, or recreate this one with another --subnet", name, err)
	}
	if strings.Contains(err.Error(), "iptables failed") {
		return fmt.Errorf("cannot create network %s: %w; Docker cannot add its firewall rules on this node: "+
			"restart Docker there, or reboot if the kernel was upgraded", name, err)
	}
	if strings.Contains(err.Error(), "fully subnetted") {
		return fmt.Errorf("cannot create network %s: %w; these are the pools of this node's Docker Engine: "+
			"on this node, remove a network that you no longer need with 'docker network rm NETWORK'", name, err)
	}
	return fmt.Errorf("this node's Docker Engine cannot create network %s: %w", name, err)
}

// reuseOrRemove returns the name of an existing network if it is the wanted one. It removes the network if that
// prevents making the wanted one.
func (ns *Networks) reuseOrRemove(
	ctx context.Context,
	have network.Inspect,
	want ingress.BridgeNetwork,
) (string, error) {
	was, owner := bridgeOf(have), have.Labels[LabelNetworkNode]
	overlaps := want.Subnet.IsValid() && was.Subnet.Overlaps(want.Subnet) || was.Subnet6.Overlaps(want.Subnet6)
	var reason string
	advice := "miniswarm waits for their tasks to end"
	switch {
	case owner != ns.nodeID && overlaps:
		// An engine has one data plane. So this machine was the other node before, for example before a recovery.
		reason = fmt.Sprintf("cannot create network %s yet: its addresses overlap with the old network %s, "+
			"left from this machine's earlier membership in a cluster (as node %s)", want.Name, have.Name, owner)
		advice = fmt.Sprintf("they are leftovers too: on this node, remove those that "+
			"'docker network inspect %.12s' lists", have.ID)
	case owner != ns.nodeID:
		return "", nil
	case was.ID != want.ID && overlaps:
		// The cluster has removed that network and given its addresses to the wanted one.
		reason = fmt.Sprintf("cannot create network %s yet: its addresses overlap with the old network %s, "+
			"which was removed from the cluster", want.Name, have.Name)
		advice = "no action is needed: miniswarm stops their tasks and then continues"
	case was.ID != want.ID:
		return "", nil
	case want.Ingress && ns.blocksOtherNodes(ctx, have):
		reason = fmt.Sprintf("cannot replace network %s, which is from an older Docker Engine "+
			"and blocks traffic from other nodes", have.Name)
		advice = "drain this node, then make it active again"
	case ns.lost(was):
		reason = fmt.Sprintf("cannot replace network %s, whose bridge %s is missing", have.Name, was.Bridge)
		advice = "drain this node, then make it active again"
	case want.Bridge != "" && was.Same(want), want.Bridge == "" && have.Options[optionBridgeName] == "":
		ns.noteIPv6(want.ID, want.Subnet6.IsValid() && was.Subnet6 == want.Subnet6)
		return have.Name, nil
	default:
		reason = fmt.Sprintf("cannot replace network %s, which still has this node's old addresses", have.Name)
	}
	if err := ns.engine.RemoveNetwork(ctx, have.ID); err != nil {
		return "", fmt.Errorf("%s: %w", reason, ns.explainOccupied(ctx, have.Name, advice, err))
	}
	return "", nil
}

// blocksOtherNodes reports whether the engine drops the packets that other nodes send into an ingress network. Engines
// from 28.2 on do so for a network without a gateway mode, and the mode can only be set on a new network. In iptables
// the mesh accepts these packets before the engine's rule. In the engine's own nftables table that is not possible.
func (ns *Networks) blocksOtherNodes(ctx context.Context, n network.Inspect) bool {
	// Old engines do not report EnableIPv4. That saves them a slow call for each task.
	if !n.EnableIPv4 || n.Options[ingress.OptionGatewayMode] != "" {
		return false
	}
	info, err := ns.engine.Info(ctx)
	return err == nil && info.FirewallBackend != nil && strings.HasPrefix(info.FirewallBackend.Driver, "nftables")
}

// ErrOccupied matches errors that mean that an old network must be removed first, and still has containers. Repeat the
// step.
var ErrOccupied = errors.New("containers still use the old network")

// explainOccupied adds [ErrOccupied] to an engine's refusal to remove a network, with the names of the containers that
// a person must disconnect, or else with advice. The agent itself removes only containers of tasks. The engine's own
// error has no names in some versions.
func (ns *Networks) explainOccupied(ctx context.Context, network, advice string, err error) error {
	if !cerrdefs.IsPermissionDenied(err) {
		return err
	}
	// The engine's text says the same in other words.
	err = engineclient.WithText(ErrOccupied.Error(), errors.Join(ErrOccupied, err))
	all, listErr := ns.engine.Endpoints(ctx)
	if listErr != nil {
		return err // the next attempt asks again
	}
	var commands []string
	for _, e := range all {
		if e.Network != network {
			continue
		}
		c, inspectErr := ns.engine.Inspect(ctx, e.ContainerID)
		if inspectErr != nil || c.ContainerJSONBase == nil || c.State == nil || !c.State.Running ||
			c.Config == nil || c.Config.Labels[LabelNodeID] != "" {
			continue // the container has ended, or will end with its task
		}
		name := strings.TrimPrefix(c.Name, "/")
		commands = append(commands, fmt.Sprintf("'docker network disconnect %s %s'", network, name))
	}
	if len(commands) > 0 {
		advice = "on this node, run " + strings.Join(commands, " and ")
	}
	return fmt.Errorf("%w; %s", err, advice)
}

func distinctName(b ingress.BridgeNetwork) string { return b.Name + "-" + b.ID[:min(len(b.ID), 10)] }

// Remove implements ingress.Networks. A network that is needed again is kept, like one with containers (see
// ProtectNeeded).
func (ns *Networks) Remove(ctx context.Context, b ingress.BridgeNetwork) error {
	ctx, cancel := context.WithTimeout(ctx, networkLimit)
	defer cancel()
	var neededErr error
	err := ns.Keep(ctx, func(id string) bool {
		if id != b.ID {
			return true
		}
		if needed := ns.needed.Load(); needed != nil && (*needed)(id) {
			neededErr = &ingress.HasContainersError{
				Err: fmt.Errorf("skipped, as this node needs network %s again (no action is needed)", b.Name),
			}
			return true
		}
		return false
	})
	return errors.Join(err, neededErr)
}

// Keep removes this node's networks for which keep returns false. Networks with containers stay, and the error names
// them; call Keep again when their containers are gone.
func (ns *Networks) Keep(ctx context.Context, keep func(networkID string) bool) error {
	unlock, err := ns.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	list, err := ns.engine.Networks(ctx, LabelNetworkNode, ns.nodeID)
	if err != nil {
		return fmt.Errorf("list Docker Engine's networks: %w", err)
	}
	var errs []error
	for _, n := range list {
		if keep(n.Labels[LabelNetworkID]) {
			continue
		}
		if err := ns.engine.RemoveNetwork(ctx, n.ID); cerrdefs.IsPermissionDenied(err) {
			errs = append(errs, &ingress.HasContainersError{Err: fmt.Errorf("remove network %s: %w", n.Name, err)})
		} else if err != nil {
			errs = append(errs, fmt.Errorf("remove network %s: %w", n.Name, err))
		}
	}
	return errors.Join(errs...)
}

// resolver returns the address of the DNS server for a container on these networks. gateways has the node's own
// address on each network. A network that is not internal is preferred, because its DNS server can forward
// questions.
func resolver(attachments []swarm.NetworkAttachment, gateways map[string]netip.Addr) netip.Addr {
	var found netip.Addr
	for _, a := range attachments {
		gateway, ok := gateways[a.Network.ID]
		switch {
		case !ok || a.Network.Spec.Ingress: // the ingress network has no names
		case !a.Network.Spec.Internal:
			return gateway
		case !found.IsValid():
			found = gateway
		}
	}
	return found
}

// networksOf returns the networks that the engine needs for a task, without predefined ones.
func networksOf(attachments []swarm.NetworkAttachment) []swarm.Network {
	byID := map[string]swarm.Network{}
	for _, a := range attachments {
		if _, ok := predefined(a.Network); !ok {
			byID[a.Network.ID] = a.Network
		}
	}
	var out []swarm.Network
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		out = append(out, byID[id])
	}
	return out
}
