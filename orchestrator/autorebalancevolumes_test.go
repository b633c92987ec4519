package orchestrator

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestReportOfVolumesIsNoChangeForRebalancing(t *testing.T) {
	s := newSim(t)
	s.do("node add n1")
	var auto AutoRebalancer
	for n := range s.state.Snapshot().Nodes() {
		d := cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
		s.commit(cluster.PatchNode(n.ID, cluster.NodePatch{Description: &d}))
		auto.nodesChanged(s.state.Snapshot())
		with := cluster.WithVolumes(d, []cluster.NodeVolume{{Name: "db", Size: 1 << 30}})
		s.commit(cluster.PatchNode(n.ID, cluster.NodePatch{Description: &with}))
	}
	if auto.nodesChanged(s.state.Snapshot()) {
		t.Error("a new volume counts as a change of the node")
	}
}
