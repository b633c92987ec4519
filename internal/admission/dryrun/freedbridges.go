package dryrun

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
)

// Free removes the routes and addresses of the bridges from their node, so that new networks may have their subnets.
func (s *Simulation) Free(bridges api.FreedBridges) error {
	old := s.World.Snapshot().Node(bridges.NodeID)
	if old == nil {
		return nil
	}
	isFreed := func(r hostrange.Range) bool { return slices.Contains(bridges.Devices, r.Device) }
	n := *old
	n.Description = hostrange.With(n.Description, slices.DeleteFunc(hostrange.Of(old), isFreed))
	return s.World.Commit(cluster.UpdateOf(&n))
}
