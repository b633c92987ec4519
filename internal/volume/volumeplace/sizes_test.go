package volumeplace

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// 0.3, which has level 2, reported a size of 0 for minutes after the first write.
func TestAVolumeIsEmptyOnlyIfItsSizeIsReliable(t *testing.T) {
	for level, want := range map[cluster.FeatureLevel]bool{2: false, 3: true, cluster.CurrentFeatureLevel: true} {
		state, n := cluster.NewState(), &cluster.Node{}
		n.ID, n.Status.State = "a", swarm.NodeStateReady
		n.Description = cluster.WithFeatureLevel(n.Description, level)
		n.Description = cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "data"}})
		state.Restore(n)
		d := decision{Index: IndexOf(state.Snapshot()), snap: state.Snapshot(), volumes: []volume{{name: "data"}}}
		if d.empty(n.ID) != want {
			t.Errorf("level %d: empty for placement is %t", level, !want)
		}
		if mayHaveFiles(d.snap, Place{"data", n.ID}) == want {
			t.Errorf("level %d: empty for scaling is %t", level, !want)
		}
	}
}
