package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestDetailsOfAReportAreStoredFromTheirLevelOn(t *testing.T) {
	for level, want := range map[cluster.FeatureLevel]string{2: "", 3: "8000"} {
		inWorld(t, func(w *world) {
			w.commitCluster(func(c *cluster.Cluster) { c.FeatureLevel = level })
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
			if got := portsAfter("other words", &cluster.StatusDetails{ExposedPorts: []uint16{8000}}); got != want {
				t.Errorf("level %d: the task exposes %q, want %q", level, got, want)
			}
			if got := portsAfter("started; exposes 80, 443; IPv6: networks", nil); got != "80, 443" {
				t.Errorf("level %d: after the report of an older agent, the task exposes %q", level, got)
			}
		})
	}
}

func TestTheStartOfAnUpdatesTaskIsStored(t *testing.T) {
	const starting, running = swarm.TaskStateStarting, swarm.TaskStateRunning
	const failed, complete, never = swarm.TaskStateFailed, swarm.TaskStateComplete, -1
	const updating = swarm.UpdateStateUpdating
	for name, c := range map[string]struct {
		update       swarm.UpdateState
		managerLevel cluster.FeatureLevel
		reports      []swarm.TaskState
		// want is the report whose timestamp is stored.
		want int
	}{
		"it runs":                    {updating, 9, []swarm.TaskState{starting, running, running, failed}, 1},
		"its end hides that it ran":  {updating, 9, []swarm.TaskState{starting, failed}, 1},
		"it completes while waiting": {updating, 9, []swarm.TaskState{starting, complete}, never},
		"it is still starting":       {updating, 9, []swarm.TaskState{starting}, never},
		"a paused update":            {swarm.UpdateStatePaused, 9, []swarm.TaskState{running}, 0},
		"no update":                  {swarm.UpdateStateCompleted, 9, []swarm.TaskState{running}, never},
		"an older manager":           {updating, 8, []swarm.TaskState{running}, never},
	} {
		inWorld(t, func(w *world) {
			svc, manager := *w.store.Snapshot().Service(webService), *w.store.Snapshot().Node("n2")
			svc.UpdateStatus, manager.Role = &swarm.UpdateStatus{State: c.update}, swarm.NodeRoleManager
			manager.Description = cluster.WithFeatureLevel(manager.Description, c.managerLevel)
			w.commit(cluster.UpdateOf(&svc), cluster.UpdateOf(&manager))
			w.assign("t1", "n1", 1)
			a := w.connect("n1") // a worker of any version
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
