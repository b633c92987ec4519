package bridges

import (
	"context"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// labelLocalNode takes the place of [engineclient.LabelNetworkNode], so that the data plane ignores local networks.
const labelLocalNode = "miniswarm.local.node.id"

// IsLocal reports whether a network is a bridge network with the scope swarm. Each node has its own copy, which
// connects only its own containers.
func IsLocal(n swarm.Network) bool {
	d := n.Spec.DriverConfiguration
	return n.Spec.Scope == "swarm" && d != nil && d.Name == network.NetworkBridge
}

// MakeLocal makes this node's copy of a local network, if there is none, and returns its name.
func MakeLocal(ctx context.Context, ns *Networks, n swarm.Network) (name string, err error) {
	unlock, err := ns.lock(ctx)
	if err != nil {
		return "", err
	}
	defer unlock()
	list, err := ns.engine.Networks(ctx, labelLocalNode, ns.nodeID)
	if err != nil {
		return "", fmt.Errorf("cannot look up network %s in this node's Docker Engine: %w", n.Spec.Name, err)
	}
	for _, have := range list {
		if have.Labels[engineclient.LabelNetworkID] == n.ID {
			return have.Name, nil
		}
	}
	want := network.CreateOptions{
		Driver:   network.NetworkBridge,
		Internal: n.Spec.Internal,
		Options:  n.Spec.DriverConfiguration.Options,
		Labels: map[string]string{
			labelLocalNode: ns.nodeID, engineclient.LabelNetworkID: n.ID, engineclient.LabelNetworkName: n.Spec.Name,
		},
	}
	if ipam := n.Spec.IPAMOptions; ipam != nil {
		want.IPAM = &network.IPAM{Driver: "default"}
		for _, c := range ipam.Configs {
			want.IPAM.Config = append(want.IPAM.Config,
				network.IPAMConfig{Subnet: c.Subnet, IPRange: c.Range, Gateway: c.Gateway})
		}
	}
	return ns.create(ctx, ingress.BridgeNetwork{ID: n.ID, Name: n.Spec.Name}, want)
}

// PruneLocal removes this node's copies of bridge networks with the scope swarm that are not needed (see
// [Networks.ProtectNeeded]).
func (ns *Networks) PruneLocal(ctx context.Context) error {
	list, err := ns.engine.Networks(ctx, labelLocalNode, ns.nodeID)
	if err != nil {
		return fmt.Errorf("list Docker Engine's networks: %w", err)
	}
	if len(list) == 0 {
		return nil
	}
	unlock, err := ns.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	var errs []error
	for _, n := range list {
		if needed := ns.needed.Load(); needed != nil && (*needed)(n.Labels[engineclient.LabelNetworkID]) {
			continue
		}
		if err := ns.engine.RemoveNetwork(ctx, n.ID); err != nil {
			errs = append(errs, fmt.Errorf("remove network %s: %w", n.Name, err))
		}
	}
	return errors.Join(errs...)
}
