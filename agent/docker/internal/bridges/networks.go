package bridges

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// networkLimit limits calls of the data plane to the engine. Changes of routes must not wait for an engine that
// hangs.
const networkLimit = 5 * time.Second

// Networks makes and removes the engine's networks for the cluster's networks, on one node. Tasks use it when they
// are prepared, and the data plane uses it as ingress.Networks. It is safe for concurrent use.
type Networks struct {
	*networksSetup

	engine engineclient.Engine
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
func NewNetworks(e engineclient.Engine, nodeID string) *Networks {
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
		return nil, engineclient.WithText("the Docker Engine is still busy with an earlier network change",
			context.Cause(ctx))
	}
}

// List implements ingress.Networks.
func (ns *Networks) List(ctx context.Context) ([]ingress.BridgeNetwork, error) {
	ctx, cancel := context.WithTimeout(ctx, networkLimit)
	defer cancel()
	list, err := ns.engine.Networks(ctx, engineclient.LabelNetworkNode, ns.nodeID)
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

// HasDevice reports whether this machine has a network device of that name. If it cannot tell, it returns true.
func HasDevice(name string) bool {
	const settings = "/proc/sys/net/ipv4/conf/" // unlike /sys, this follows the reader's network namespace
	_, err := os.Stat(settings + name)
	_, allErr := os.Stat(settings + "all")
	return !errors.Is(err, fs.ErrNotExist) || allErr != nil
}

// Ensure implements ingress.Networks. It waits for networkLimit at most, but the work goes on and keeps the lock, until
// ctx ends or for engineclient.CallTimeout. The engine would finish an abandoned request anyway, and a second one would
// collide with it.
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
	list, err := ns.engine.Networks(ctx, engineclient.LabelNetworkNode, "")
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
	if err == nil && b.Bridge != "" && engineclient.Rootless(info) {
		err = engineclient.ErrRootless
	}
	if err != nil {
		return "", fmt.Errorf("cannot create network %s: %w", b.Name, err)
	}
	if b.Subnet6.IsValid() && !ns.prepareIPv6(ctx, b.MTU) {
		b.Subnet6 = netip.Prefix{} // on this machine, the network's containers work with IPv4 alone
	}
	ns.recordIPv6(b.ID, b.Subnet6.IsValid())
	return ns.create(ctx, b, networkOptions(b, ns.nodeID, info.ServerVersion))
}

// prepareIPv6 sets this machine up for IPv6, and reports whether a network with this MTU can use it.
func (ns *Networks) prepareIPv6(ctx context.Context, mtu int) bool {
	if ns.IPv6 == nil || mtu < dualstack.MinMTU {
		return false
	}
	return ns.IPv6.Prepare(ctx) == nil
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
		list, listErr := ns.engine.Networks(ctx, engineclient.LabelNetworkID, b.ID)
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
	list, err := ns.engine.Networks(ctx, engineclient.LabelNetworkNode, ns.nodeID)
	if err != nil {
		return fmt.Errorf("list Docker Engine's networks: %w", err)
	}
	var errs []error
	for _, n := range list {
		if keep(n.Labels[engineclient.LabelNetworkID]) {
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
