package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// loseOnlyReplica lets n1 go down with the only replica, t1. It returns the agent of n2.
func (w *world) loseOnlyReplica() *fakeAgent {
	w.editWeb(func(s *cluster.Service) {
		s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==n1"}}
	})
	w.assign("t1", "n1", 1)
	old := *w.task("t1")
	old.Spec.ContainerSpec = &swarm.ContainerSpec{}
	w.commit(cluster.UpdateOf(&old))
	a, b := w.connect("n1"), w.connect("n2")
	a.report("t1", swarm.TaskStateRunning)
	a.close()
	time.Sleep(4 * time.Second)
	w.expectRoutes(b, "t1 ", "before the orchestrator has acted")
	return b
}

// replaceLost does what the orchestrator does then: t1 is to stop, and t2 waits for a node.
func (w *world) replaceLost() {
	next := &cluster.Task{Replaces: "t1"}
	next.ID, next.ServiceID, next.Slot = "t2", webService, 1
	next.DesiredState, next.Status.State = swarm.TaskStateRunning, swarm.TaskStatePending
	w.commit(cluster.PatchTask("t1", cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown}), cluster.CreateOf(next))
}

func (w *world) startReplacement(state swarm.TaskState) {
	w.commit(cluster.PatchTask("t2", cluster.TaskPatch{NodeID: "n2", Status: &swarm.TaskStatus{State: state}}))
}

// strand is loseOnlyReplica and replaceLost.
func (w *world) strand() *fakeAgent {
	b := w.loseOnlyReplica()
	w.replaceLost()
	w.expectRoutes(b, "t1 ", "while the replacement waits")
	return b
}

func (w *world) expectRoutes(a *fakeAgent, want, when string) {
	w.t.Helper()
	time.Sleep(500 * time.Millisecond)
	synctest.Wait()
	if got := a.routes(); got != want {
		w.t.Errorf("%s: routes %q, want %q", when, got, want)
	}
}

func TestNodeReturnsWithOrWithoutItsTask(t *testing.T) {
	for want, running := range map[swarm.TaskState][]string{swarm.TaskStateRunning: {"t1"}, swarm.TaskStateShutdown: nil} {
		inWorld(t, func(w *world) {
			b := w.strand()
			defer b.close()
			a := w.connectWithHello("n1", protocol.Hello{DataPlane: true, Running: running})
			defer a.close()
			time.Sleep(10 * time.Second)
			if got := a.desired("t1"); got != want || (w.task("t2") == nil) != (running != nil) {
				w.t.Errorf("a node that runs %v is told %q, want %q; the replacement is %v", running, got, want, w.task("t2"))
			}
		})
	}
}

func TestNodeReturnsWhileTheOrderToStopIsBeingStored(t *testing.T) {
	inWorld(t, func(w *world) {
		b := w.loseOnlyReplica()
		defer b.close()
		time.AfterFunc(100*time.Millisecond, w.replaceLost)
		a := w.connectWithHello("n1", protocol.Hello{DataPlane: true, Running: []string{"t1"}})
		defer a.close()
		time.Sleep(10 * time.Second)
		if got := a.desired("t1"); got != swarm.TaskStateRunning {
			w.t.Errorf("the node is told %q", got)
		}
	})
}

func TestNodeReturnsAlthoughItsTasksAreTooLargeToStore(t *testing.T) {
	inWorld(t, func(w *world) {
		b := w.strand()
		defer b.close()
		w.store.set(func() { w.store.maxChanges = 1 })
		a := w.connectWithHello("n1", protocol.Hello{DataPlane: true, Running: []string{"t1"}})
		defer a.close()
		time.Sleep(10 * time.Second)
		if got := a.desired("t1"); got != swarm.TaskStateShutdown {
			w.t.Errorf("the node is told %q", got)
		}
	})
}

func TestKeptReplicaLosesItsRouteWhenItWillNotContinue(t *testing.T) {
	for name, change := range map[string]func(*world){
		"replaced": func(w *world) {
			w.startReplacement(swarm.TaskStateRunning)
		},
		"drained": func(w *world) {
			n := *w.store.Snapshot().Node("n1")
			n.Spec.Availability = swarm.NodeAvailabilityDrain
			w.commit(cluster.UpdateOf(&n))
		},
		"excluded": func(w *world) {
			w.editWeb(func(s *cluster.Service) {
				s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==n3"}}
			})
		},
	} {
		inWorld(t, func(w *world) {
			b := w.strand()
			defer b.close()
			change(w)
			w.expectRoutes(b, "", name)
		})
	}
}

func TestNodeReturnsBeforeItsReplacementIsReady(t *testing.T) {
	inWorld(t, func(w *world) {
		b := w.strand()
		defer b.close()
		w.startReplacement(swarm.TaskStateStarting)
		w.expectRoutes(b, "t1 ", "while the replacement starts")
		a := w.connectWithHello("n1", protocol.Hello{DataPlane: true, Running: []string{"t1"}})
		defer a.close()
		w.expectRoutes(b, "t1 ", "after the return")
		if old, next := a.desired("t1"), b.desired("t2"); old != swarm.TaskStateRunning || next != swarm.TaskStateRemove {
			t.Errorf("the returned task is told %q, and its replacement %q", old, next)
		}
	})
}
