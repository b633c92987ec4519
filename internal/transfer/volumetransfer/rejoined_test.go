package volumetransfer

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/simulate"
)

func TestOutdatedDataStaysSoWhenItsMachineJoinsAgain(t *testing.T) {
	for name, tc := range map[string]struct {
		removed  bool
		hostname string
		later    bool // the node gets the volume after it has joined
		current  []string
	}{
		"after node rm":          {removed: true, hostname: "a", current: []string{"b"}},
		"beside its former self": {hostname: "a", current: []string{"b"}},
		"another machine":        {removed: true, hostname: "z", current: []string{"b", "new"}},
		"an empty machine":       {removed: true, hostname: "a", later: true, current: []string{"b", "new"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, []string{"data"}, func(w *world) {
				w.succeed(w.copy(request{Node: "b"}))
				w.do(func() { w.kill("a"); w.mayLose = true })
				time.Sleep(5 * time.Second)
				if snap := w.Snapshot(); tc.removed {
					w.do(func() { w.must(simulate.NodeRemoval(snap, snap.Node("a"), time.Now())...) })
				}
				w.succeed(w.move(request{Node: "b", FromCopy: true}))
				time.Sleep(time.Second)

				n := &cluster.Node{}
				n.ID, n.Status.State = "new", swarm.NodeStateReady
				n.Description = cluster.WithFeatureLevel(swarm.NodeDescription{Hostname: tc.hostname}, 2)
				report := cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "data"}})
				if !tc.later {
					n.Description = report
				}
				w.do(func() { w.must(cluster.CreateOf(n)) })
				time.Sleep(2 * idleLook)
				w.do(func() { w.must(cluster.PatchNode(n.ID, cluster.NodePatch{Description: &report})) })
				time.Sleep(2 * idleLook)

				settled := w.Snapshot()
				if got := settled.VolumeNodes("data"); !slices.Equal(got, tc.current) {
					t.Errorf("the data is current on %v, want %v", got, tc.current)
				}
				if time.Sleep(time.Minute); w.Snapshot().Modified(cluster.KindVolume) != settled.Modified(cluster.KindVolume) {
					t.Error("the volume is written again and again")
				}
			})
		})
	}
}

func TestAnUnrestoredVolumeDoesNotOutdateTheMachineThatStillHasIt(t *testing.T) {
	state, n := cluster.NewState(), &cluster.Node{}
	n.ID, n.Status.State, n.CreatedAt = "new", swarm.NodeStateReady, time.Now()
	n.Description = cluster.WithVolumes(cluster.WithFeatureLevel(swarm.NodeDescription{Hostname: "vm2"}, 2),
		[]cluster.NodeVolume{{Name: "data"}})
	state.Restore(n)
	state.Restore(&cluster.Volume{Name: "data", Outdated: []cluster.OutdatedVolume{{Node: "old", MovedTo: "old"}},
		Hostnames: map[string]string{"old": "vm2"}})
	if changes := followRejoins(state.Snapshot()); len(changes) > 0 {
		t.Errorf("the record changes: %+v", changes)
	}
}
