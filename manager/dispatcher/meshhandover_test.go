package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

func TestOnlyAPlannedSuccessorIsAHandover(t *testing.T) {
	type edit = func(old, next *cluster.Task)
	// As in a drain, the restart policy makes the next task.
	restart := func(ended swarm.TaskState, delay time.Duration) edit {
		return func(old, next *cluster.Task) { old.Status.State, next.StartAfter = ended, time.Now().Add(delay) }
	}
	waits := func(why string) edit {
		return func(_, next *cluster.Task) {
			next.NodeID, next.Status = "", swarm.TaskStatus{State: swarm.TaskStatePending, Err: why}
		}
	}
	for name, c := range map[string]struct {
		edit edit
		want bool
	}{
		"an update":                  {func(_, _ *cluster.Task) {}, true},
		"the successor runs":         {func(_, next *cluster.Task) { next.Status.State = swarm.TaskStateRunning }, true},
		"a rollback after a crash":   {func(old, _ *cluster.Task) { old.Status.State = swarm.TaskStateFailed }, true},
		"a drain":                    {restart(swarm.TaskStateRunning, 0), true},
		"a drain, when it has ended": {restart(swarm.TaskStateShutdown, 0), true},
		"a volume moves":             {waits(statuscode.VolumeMoving.Text("data")), true},
		"a first start":              {func(_, next *cluster.Task) { next.Replaces = "" }, false},
		"a crash":                    {restart(swarm.TaskStateFailed, 5*time.Second), false},
		"a crash without a delay":    {restart(swarm.TaskStateFailed, 0), false},
		"a drain in a crash loop":    {restart(swarm.TaskStateShutdown, 5*time.Second), false},
		"the successor has failed":   {func(_, next *cluster.Task) { next.Status.State = swarm.TaskStateFailed }, false},
		"scaled to 0":                {func(_, next *cluster.Task) { next.DesiredState = swarm.TaskStateRemove }, false},
		"no place":                   {waits(statuscode.NoSuitableNode.Text()), false},
		"the new node is dead":       {func(_, next *cluster.Task) { next.NodeID = "dead" }, false},
		"the old node is dead": {func(old, next *cluster.Task) {
			old.NodeID, next.StartAfter = "dead", time.Now()
		}, false},
		"two replicas": {func(old, _ *cluster.Task) { old.Slot, old.DesiredState = 2, swarm.TaskStateRunning }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				dead := &cluster.Node{}
				dead.ID, dead.Status.State = "dead", swarm.NodeStateDown
				w.commit(cluster.CreateOf(dead))
				w.editWeb(func(s *cluster.Service) { s.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test:80"} })
				agent := w.connect("n1")
				defer agent.close()
				expect := func(want bool) {
					synctest.Wait()
					var sent bool
					agent.locked(func() { sent = agent.mesh[webService].Handover })
					if anew := newMeshTable(w.store.Snapshot()).current.Service(webService).Handover; sent != want || anew != want {
						w.t.Errorf("the node has %v and the next leader %v, want %v", sent, anew, want)
					}
				}
				expect(false)

				// Without addresses these tasks are no replicas, and must still reach the table.
				old := &cluster.Task{}
				old.ID, old.ServiceID, old.Slot, old.NodeID = "old", webService, 1, "n1"
				old.DesiredState, old.Status.State = swarm.TaskStateShutdown, swarm.TaskStateRunning
				next := *old
				next.ID, next.Replaces = "next", "old"
				next.DesiredState, next.Status.State = swarm.TaskStateRunning, swarm.TaskStateStarting
				c.edit(old, &next)
				w.commit(cluster.CreateOf(old), cluster.CreateOf(&next))
				expect(c.want)

				failed := *w.store.Snapshot().Task("next")
				failed.Status.State = swarm.TaskStateFailed
				w.commit(cluster.UpdateOf(&failed))
				expect(false)
			})
		})
	}
}
