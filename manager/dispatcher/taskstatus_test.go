package dispatcher

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestDetailsOfAReportAreStored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		a := w.connect("n1")
		defer a.close()
		portsAfter := func(message string, details *cluster.StatusDetails) string {
			status := swarm.TaskStatus{State: swarm.TaskStateRunning, Message: message}
			a.send(protocol.FromAgent{Status: &protocol.Status{
				Seq: 1, Tasks: []protocol.TaskStatus{{ID: "t1", Status: status, Details: details}},
			}})
			synctest.Wait()
			return protocol.ExposedPortsOf(w.task("t1")).String()
		}
		if got := portsAfter("other words", &cluster.StatusDetails{ExposedPorts: []uint16{8000}}); got != "8000" {
			t.Errorf("the task exposes %q", got)
		}
		if got := portsAfter("started; exposes 80, 443; IPv6: networks", nil); got != "80, 443" {
			t.Errorf("after a report without details, the task exposes %q", got)
		}
	})
}

// withRelease returns the change by which a node has reported a release.
func withRelease(w *world, id string, role swarm.NodeRole, level cluster.FeatureLevel) cluster.Change {
	n := *w.store.Snapshot().Node(id)
	n.Role, n.Description = role, cluster.WithFeatureLevel(n.Description, level)
	n.Description.Engine.EngineVersion = "28.5.0"
	return cluster.UpdateOf(&n)
}

func TestReportsWaitWhileAnOldManagerBlocksChanges(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		w.commit(withRelease(w, "n2", swarm.NodeRoleManager, cluster.MinFeatureLevel-1))
		a := w.connect("n1")
		defer a.close()
		a.report("t1", swarm.TaskStateRunning)
		time.Sleep(2 * time.Second)
		if state := w.task("t1").Status.State; state == swarm.TaskStateRunning {
			t.Error("the report was stored")
		}
		w.commit(withRelease(w, "n2", swarm.NodeRoleManager, cluster.MinFeatureLevel))
		time.Sleep(2 * time.Second)
		if state := w.task("t1").Status.State; state != swarm.TaskStateRunning {
			t.Errorf("after the upgrade, the task is %s", state)
		}
	})
}

func TestANodeThatIsTooOldGetsNoRequests(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		defer a.close()
		w.commit(withRelease(w, "n1", swarm.NodeRoleWorker, cluster.MinFeatureLevel-1))
		if _, err := w.d.Dial(w.t.Context(), "n1"); err == nil || !strings.Contains(err.Error(), "0.9, which is too old") {
			t.Errorf("got %v", err)
		}
	})
}

func TestTheStartOfAnUpdatesTaskIsStored(t *testing.T) {
	const starting, running = swarm.TaskStateStarting, swarm.TaskStateRunning
	const failed, complete, never = swarm.TaskStateFailed, swarm.TaskStateComplete, -1
	const updating = swarm.UpdateStateUpdating
	for name, c := range map[string]struct {
		update  swarm.UpdateState
		reports []swarm.TaskState
		// want is the report whose timestamp is stored.
		want int
	}{
		"it runs":                    {updating, []swarm.TaskState{starting, running, running, failed}, 1},
		"its end hides that it ran":  {updating, []swarm.TaskState{starting, failed}, 1},
		"it completes while waiting": {updating, []swarm.TaskState{starting, complete}, never},
		"it is still starting":       {updating, []swarm.TaskState{starting}, never},
		"a paused update":            {swarm.UpdateStatePaused, []swarm.TaskState{running}, 0},
		"no update":                  {swarm.UpdateStateCompleted, []swarm.TaskState{running}, never},
	} {
		inWorld(t, func(w *world) {
			svc := *w.store.Snapshot().Service(webService)
			svc.UpdateStatus = &swarm.UpdateStatus{State: c.update}
			w.commit(cluster.UpdateOf(&svc))
			w.assign("t1", "n1", 1)
			a := w.connect("n1")
			defer a.close()
			var want time.Time
			for i, state := range c.reports {
				nodeClock := time.Now().Add(time.Hour + time.Duration(i)*time.Second)
				if i == c.want {
					want = nodeClock
				}
				tasks := []protocol.TaskStatus{{ID: "t1", Status: swarm.TaskStatus{State: state, Timestamp: nodeClock}}}
				a.send(protocol.FromAgent{Status: &protocol.Status{Seq: uint64(i + 1), Tasks: tasks}})
				synctest.Wait()
			}
			if got := w.task("t1").RunningSince; !got.Equal(want) {
				t.Errorf("%s: the task runs since %s, want %s", name, got, want)
			}
		})
	}
}

// The first start raises the cluster's feature level, which conflicts with another node's report that does the same.
func TestReportsAreStoredAfterAConflict(t *testing.T) {
	inWorld(t, func(w *world) {
		w.assign("t1", "n1", 1)
		a := w.connect("n1")
		defer a.close()
		synctest.Wait()
		w.store.set(func() { w.store.conflicts = 2 })
		report := protocol.TaskStatus{ID: "t1", Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
		a.send(protocol.FromAgent{Status: &protocol.Status{Seq: 1, Tasks: []protocol.TaskStatus{report}}})
		synctest.Wait()
		if got := w.task("t1").Status.State; got != swarm.TaskStateRunning {
			t.Errorf("the task is %s", got)
		}
	})
}
