package releases

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestReturnToAVersionThatHasCrashed(t *testing.T) {
	for _, c := range []struct {
		volume bool
		// seconds pass between the crash and the next release.
		seconds          int
		deploy, rollBack bool
	}{
		{volume: true, seconds: 8, rollBack: true},
		{seconds: 8, rollBack: true},
		{volume: true, seconds: 8, deploy: true},
		{volume: true, seconds: 8, deploy: true, rollBack: true},
		{volume: true, seconds: 15, deploy: true},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			s := newShop(t)
			volume := func(spec *swarm.ServiceSpec) {
				if c.volume {
					spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: "volume", Source: "d", Target: "/d"}}
				}
			}
			id := s.begin()
			s.write(service("db", "db:1", volume))
			s.pass(10)
			s.report(id, cluster.ReleaseSucceeded, true)
			for task := range s.Snapshot().Tasks() {
				killed := task.Status
				killed.State, killed.Message, killed.Timestamp = swarm.TaskStateFailed, "started", s.Now()
				s.must(s.Commit(cluster.PatchTask(task.ID, cluster.TaskPatch{Status: &killed})))
			}
			s.pass(c.seconds)
			s.deploy(service("db", "db:2", volume))
			if c.deploy {
				s.deploy(service("db", "db:1", volume))
			}
			if c.rollBack {
				stack := s.stack()
				_, err := stack.RollBack(api.RollbackRequest{To: 1}, s.IDs())
				s.must(err)
				s.commit(stack.Txn())
			}
			for range 60 {
				s.pass(1)
				running := 0
				for task := range s.Snapshot().Tasks() {
					if task.Running() {
						running++
					}
				}
				if running > 1 {
					t.Fatal("the new replica has started before the old one has stopped")
				}
			}
			if got := s.service("db").UpdateStatus; got.State != swarm.UpdateStateCompleted {
				t.Errorf("the update is %s: %s", got.State, got.Message)
			}
		})
	}
}
