package checkup

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/simulate"
)

func TestSpareCapacity(t *testing.T) {
	const warning = "if node1 fails, replicas find no other node: 1 of db"
	for want, spec := range map[string]swarm.TaskSpec{
		"the replicas of any one node would fit on the others": {},

		warning: {Placement: &swarm.Placement{Constraints: []string{"node.hostname==node1"}}},
		warning + " (its volume data is there)": {
			ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data"}}},
		},
	} {
		s := &cluster.Service{}
		s.ID, s.Spec.Name, s.Spec.TaskTemplate = "db", "db", spec
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		out, err := simulate.New(simulate.Options{}).Preview(
			simulate.EventFunc(func(w *simulate.World) error { return w.Join(make([]simulate.Machine, 2)...) }),
			simulate.EventFunc(func(w *simulate.World) error { return w.Commit(cluster.CreateOf(s)) }),
		)
		if err != nil {
			t.Fatal(err)
		}
		if got := SpareCapacity(out.After, simulate.Start); len(got) != 1 || got[0].Says != want {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}
