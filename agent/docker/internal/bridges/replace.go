package bridges

import (
	"context"
	"errors"
	"fmt"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// On each node, a cluster network is a bridge network in Docker Engine. Before one is created, this file decides for
// each existing network whether it can be reused, is unrelated, or is in the way and must be removed.

// reuseOrRemove returns the name of an existing network if it is the wanted one. It removes the network if that
// prevents making the wanted one.
func (ns *Networks) reuseOrRemove(
	ctx context.Context,
	have network.Inspect,
	want ingress.BridgeNetwork,
) (string, error) {
	was, owner := bridgeOf(have), have.Labels[engineclient.LabelNetworkNode]
	overlapsIPv4 := want.Subnet.IsValid() && was.Subnet.Overlaps(want.Subnet)
	overlaps := overlapsIPv4 || was.Subnet6.Overlaps(want.Subnet6)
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
		advice = "miniswarm stops their tasks and then continues"
	case was.ID != want.ID:
		return "", nil
	case want.Ingress && ns.blocksOtherNodes(ctx, have):
		reason = fmt.Sprintf("cannot replace network %s, which is from an older Docker Engine "+
			"and blocks traffic from other nodes", have.Name)
		advice = "drain this node, then make it active again"
	case ns.lost(was):
		reason = fmt.Sprintf("cannot replace network %s, whose bridge %s is missing", have.Name, was.Bridge)
		advice = "drain this node, then make it active again"
	case isReusable(was, want):
		ns.recordIPv6(want.ID, want.Subnet6.IsValid() && was.Subnet6 == want.Subnet6)
		return have.Name, nil
	default:
		reason = fmt.Sprintf("cannot replace network %s, which still has this node's old addresses", have.Name)
	}
	if err := ns.engine.RemoveNetwork(ctx, have.ID); err != nil {
		return "", fmt.Errorf("%s: %w", reason, ns.explainOccupied(ctx, have.Name, advice, err))
	}
	return "", nil
}

// isReusable reports whether an existing network has the wanted bridge and addresses.
func isReusable(was, want ingress.BridgeNetwork) bool {
	if want.Bridge == "" { // without a data plane, the engine chooses both
		return was.Bridge == ""
	}
	return was.Same(want)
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
		if inspectErr != nil || !runsWithoutTask(c) {
			continue // the container has exited, or will end with its task
		}
		name := strings.TrimPrefix(c.Name, "/")
		commands = append(commands, fmt.Sprintf("'docker network disconnect %s %s'", network, name))
	}
	if len(commands) > 0 {
		advice = "on this node, run " + strings.Join(commands, " and ")
	}
	return fmt.Errorf("%w; %s", err, advice)
}

// runsWithoutTask reports whether a container is running and belongs to no task, so that the agent will not stop it.
func runsWithoutTask(c container.InspectResponse) bool {
	if c.ContainerJSONBase == nil || c.State == nil || c.Config == nil {
		return false
	}
	return c.State.Running && c.Config.Labels[engineclient.LabelNodeID] == ""
}
