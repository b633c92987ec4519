package checkup

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

func TestSpareCapacity(t *testing.T) {
	const loss = "if node1 fails, no other node can take these replicas: 1 of db"
	const intended = "; no action is needed unless they must survive that failure"
	machines := make([]simulate.Machine, 2)
	machines[0].Description.Resources.NanoCPUs = 1e9
	for want, spec := range map[string]swarm.TaskSpec{
		"ok: the replicas of any one node would fit on the others": {},

		"warning: " + loss: { // node2 meets the constraint and lacks the room
			Placement: &swarm.Placement{Constraints: []string{"node.role==worker"}},
			Resources: &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 1e9}},
		},
		"ok: " + loss + " (pinned by a constraint)" + intended: {
			Placement: &swarm.Placement{Constraints: []string{"node.role==worker", "node.hostname==node1"}},
		},
		"ok: " + loss + " (pinned by its volume data)" + intended: {
			ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data"}}},
		},
	} {
		s := &cluster.Service{}
		s.ID, s.Spec.Name, s.Spec.TaskTemplate = "db", "db", spec
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		w := simulate.New(simulate.Options{})
		_, err := w.Do(simulate.EventFunc(func(w *simulate.World) error {
			return errors.Join(w.Join(machines...), w.Commit(cluster.CreateOf(s)))
		}))
		if err != nil {
			t.Fatal(err)
		}
		for more := true; more; {
			_, more = w.StepBefore(simulate.Start.Add(time.Hour))
		}
		got := FailoverCapacity(w.Snapshot(), simulate.Start)
		if len(got) != 1 || string(got[0].Level)+": "+got[0].Says != want ||
			got[0].Notable != strings.Contains(want, "pinned") {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}
