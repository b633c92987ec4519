package dispatcher

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/simulate"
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
		"a drain of both replicas": {func(other, next *cluster.Task) {
			*other = *next
			other.ID, other.Slot = "other", 2
		}, true},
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

// The planner makes the tasks here, so that the test notices if it begins to make them differently.
func TestWhatVisitorsOfOneReplicaGet(t *testing.T) {
	update := func(image, onFailure string) func(*simulate.World, *cluster.Node) error {
		return func(w *simulate.World, _ *cluster.Node) error {
			s := *w.Snapshot().Service(webService)
			s.PreviousSpec, s.PreviousSpecVersion = new(s.Spec), s.SpecVersion
			s.SpecVersion.Index++
			s.UpdateStatus = nil
			s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
			s.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, FailureAction: onFailure}
			return w.Commit(cluster.UpdateOf(&s))
		}
	}
	drain := func(n *swarm.NodeSpec) { n.Availability = swarm.NodeAvailabilityDrain }
	for name, c := range map[string]struct {
		do   func(w *simulate.World, home *cluster.Node) error
		want string
	}{
		"an update":             {update("next", "pause"), "answer wait answer"},
		"a failed update":       {update("sick", "pause"), "answer wait 503"},
		"an automatic rollback": {update("sick", "rollback"), "answer wait answer"},
		"a stack's rollback after several attempts": {func(w *simulate.World, n *cluster.Node) error {
			if err := update("sick", "pause")(w, n); err != nil {
				return err
			}
			for range w.Until(w.Now().Add(20 * time.Second)) {
				if !inHandover(w.Snapshot(), w.Snapshot().Service(webService), 0) {
					return errors.New("visitors do not wait for the rollback")
				}
			}
			if err := update("first", "pause")(w, n); err != nil {
				return err
			}
			if !inHandover(w.Snapshot(), w.Snapshot().Service(webService), 0) {
				return errors.New("visitors do not wait for the orchestrator")
			}
			return nil
		}, "answer wait answer"},
		"a drain": {
			func(w *simulate.World, n *cluster.Node) error { return w.UpdateNodes(drain, n) }, "answer wait answer",
		},
		"no place": {func(w *simulate.World, _ *cluster.Node) error {
			return w.UpdateNodes(drain, slices.Collect(w.Snapshot().Nodes())...)
		}, "answer 503"},
	} {
		t.Run(name, func(t *testing.T) {
			w, s := simulate.New(simulate.Options{}), &cluster.Service{}
			s.ID, s.Spec.Name, s.Spec.Mode.Replicated = webService, "web", &swarm.ReplicatedService{}
			s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "first"}
			if err := errors.Join(w.Join(make([]simulate.Machine, 2)...), w.Commit(cluster.CreateOf(s)),
				w.SetBehavior(simulate.Behavior{Image: "sick", Do: simulate.Unhealthy})); err != nil {
				t.Fatal(err)
			}
			for range w.Until(w.Now().Add(time.Minute)) {
			}
			tasks := func() []*cluster.Task { return slices.Collect(w.Snapshot().TasksOfService(webService)) }
			if err := c.do(w, w.Snapshot().Node(tasks()[0].NodeID)); err != nil {
				t.Fatal(err)
			}
			seen, since := []string{"answer"}, w.Now()
			state := seen[0]
			for range w.Until(w.Now().Add(time.Minute)) {
				if w.Now().After(since) { // what lasts no time reaches no visitor
					seen = append(seen, state)
				}
				switch since = w.Now(); {
				case slices.ContainsFunc(tasks(), (*cluster.Task).Running):
					state = "answer"
				case inHandover(w.Snapshot(), w.Snapshot().Service(webService), 0):
					state = "wait"
				default:
					state = "503"
				}
			}
			if got := strings.Join(slices.Compact(append(seen, state)), " "); got != c.want {
				t.Errorf("visitors get %q, want %q", got, c.want)
			}
		})
	}
}

func TestConnectionsAreHeldUntilTheSuccessorRuns(t *testing.T) {
	label := ""
	asMember := func(s *cluster.Service) {
		s.Spec.Labels = map[string]string{cluster.LabelStack: "shop", cluster.LabelStore: label}
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Image: "etcd", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: s.ID, Target: "/data"}},
		}
	}
	for _, c := range []struct {
		peers int
		label string
		held  bool
	}{{0, "", true}, {2, "", false}, {2, "off", true}, {1, "pair", false}} {
		peers, held := c.peers, c.held
		label = c.label
		inWorld(t, func(w *world) {
			w.editWeb(asMember)
			for i := range peers {
				peer := &cluster.Service{}
				peer.ID, peer.Spec.Name = fmt.Sprint("peer", i), fmt.Sprint("web", i)
				asMember(peer)
				w.commit(cluster.CreateOf(peer))
			}
			w.run("old", "n1")
			next := *w.task("old")
			next.ID, next.Replaces = "next", "old"
			next.DesiredState, next.Status.State = swarm.TaskStateReady, swarm.TaskStateAssigned
			w.commit(cluster.CreateOf(&next))
			agent := w.connect("n1")
			defer agent.close()
			for _, step := range []struct {
				task           string
				desired, state swarm.TaskState
				want           bool
			}{
				{"next", swarm.TaskStateReady, swarm.TaskStateReady, false},
				{"old", swarm.TaskStateShutdown, swarm.TaskStateRunning, held},
				{"old", swarm.TaskStateShutdown, swarm.TaskStateShutdown, held},
				{"next", swarm.TaskStateRunning, swarm.TaskStateStarting, held},
				{"next", swarm.TaskStateRunning, swarm.TaskStateRunning, false},
				{"next", swarm.TaskStateRunning, swarm.TaskStateFailed, false},
			} {
				task := *w.task(step.task)
				task.DesiredState, task.Status.State = step.desired, step.state
				w.commit(cluster.UpdateOf(&task))
				synctest.Wait()
				var sent, queued bool
				agent.locked(func() { sent, queued = agent.mesh[webService].Hold, agent.mesh[webService].Queue })
				if queued != step.want {
					w.t.Errorf("%d peers, %+v: the node queues SYNs: %v", peers, step, queued)
				}
				anew := newMeshTable(w.store.Snapshot()).current.Service(webService).Hold
				if sent != step.want || anew != step.want {
					w.t.Errorf("%d peers, %+v: the node has %v and the next leader %v", peers, step, sent, anew)
				}
			}
		})
	}
}

// Prometheus listens before it reads its rules, and exits if one is wrong.
func TestConnectionsAreHeldWhileAnUpdateMonitorsTheSuccessor(t *testing.T) {
	inWorld(t, func(w *world) {
		w.editWeb(func(s *cluster.Service) { s.Spec.Mode.Replicated = &swarm.ReplicatedService{} })
		w.run("only", "n1")
		agent := w.connect("n1")
		defer agent.close()
		for _, step := range []struct {
			update         swarm.UpdateState
			outdated, want bool
		}{
			{swarm.UpdateStateUpdating, true, false},
			{swarm.UpdateStateUpdating, false, true},
			{swarm.UpdateStateCompleted, false, false},
		} {
			w.editWeb(func(s *cluster.Service) {
				s.UpdateStatus = &swarm.UpdateStatus{State: step.update}
				s.SpecVersion = w.task("only").SpecVersion
				if step.outdated {
					s.SpecVersion.Index++
				}
			})
			synctest.Wait()
			var held, queued bool
			agent.locked(func() { held, queued = agent.mesh[webService].Hold, agent.mesh[webService].Queue })
			if queued {
				w.t.Errorf("%+v: connections to a running replica depend on the daemon", step)
			}
			if held != step.want {
				w.t.Errorf("%+v: the node has %v", step, held)
			}
		}
	})
}
