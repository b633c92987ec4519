package dispatcher

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// editWeb changes the web service.
func (w *world) editWeb(edit func(*cluster.Service)) {
	next := *w.store.Snapshot().Service(webService)
	edit(&next)
	w.commit(cluster.UpdateOf(&next))
}

func publish(published, target uint32) func(*cluster.Service) {
	return func(s *cluster.Service) {
		s.Endpoint.Ports = []swarm.PortConfig{{PublishedPort: published, TargetPort: target}}
	}
}

// attach puts a service on the back network under an alias, or on no network for "".
func attach(alias string) func(*cluster.Service) {
	return func(s *cluster.Service) {
		s.Spec.TaskTemplate.Networks = nil
		if alias != "" {
			s.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: backID, Aliases: []string{alias}}}
		}
	}
}

// run creates a running task from the present spec of the web service.
func (w *world) run(id, nodeID string) {
	s := w.store.Snapshot().Service(webService)
	t := &cluster.Task{Endpoint: &s.Endpoint}
	t.ID, t.ServiceID, t.NodeID, t.Spec = id, webService, nodeID, s.Spec.TaskTemplate
	t.DesiredState, t.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
	ingress := swarm.Network{ID: ingressID, Spec: swarm.NetworkSpec{Ingress: true}}
	t.NetworksAttachments = []swarm.NetworkAttachment{{Network: ingress, Addresses: []string{"10.0.0.9/24"}}}
	for _, n := range t.Spec.Networks {
		t.NetworksAttachments = append(t.NetworksAttachments,
			swarm.NetworkAttachment{Network: swarm.Network{ID: n.Target}, Addresses: []string{"10.0.1.9/24"}})
	}
	w.commit(cluster.CreateOf(t))
}

// reached returns the replicas behind each port and alias of the web service.
func (a *fakeAgent) reached() string {
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.mesh[webService]
	var out []string
	for _, p := range s.Ports {
		out = append(out, fmt.Sprint(p.PublishedPort, ":"))
		for _, b := range s.Backends {
			if target := b.Target(p); target != 0 {
				out = append(out, fmt.Sprint(b.TaskID, "/", target))
			}
		}
	}
	for _, n := range s.Networks {
		for _, alias := range n.Aliases {
			out = append(out, alias+":")
			for _, b := range s.Backends {
				if b.HasAlias(n.NetworkID, alias) {
					out = append(out, b.TaskID)
				}
			}
		}
	}
	return strings.Join(out, " ")
}

func TestReplicaIsReachedAsItWasStarted(t *testing.T) {
	hostMode := func(s *cluster.Service) {
		publish(80, 8000)(s)
		s.Endpoint.Ports[0].PublishMode = swarm.PortConfigPublishModeHost
	}
	for _, c := range []struct {
		name           string
		update         func(*cluster.Service)
		old, both, new string // while these replicas run
	}{
		{"target port", publish(80, 9000), "80: a/8000 x: a", "80: a/8000 b/9000 x: a b", "80: b/9000 x: b"},
		{"published port", publish(81, 8000),
			"81: a/8000 80: a/8000 x: a", "81: a/8000 b/8000 80: a/8000 b/8000 x: a b", "81: b/8000 x: b"},
		{"both ports", publish(81, 9000), "81: 80: a/8000 x: a", "81: b/9000 80: a/8000 x: a b", "81: b/9000 x: b"},
		{"to host mode", hostMode, "x: a", "x: a b", "x: b"},
		{"alias", attach("y"), "80: a/8000 y: x: a", "80: a/8000 b/8000 y: b x: a", "80: b/8000 y: b"},
		{"network", attach(""), "80: a/8000 x: a", "80: a/8000 b/8000 x: a", "80: b/8000"},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.back(swarm.ResolutionModeVIP)
				w.editWeb(attach("x"))
				w.run("a", "n1")
				agent := w.connect("n1")
				defer agent.close()
				check := func(want string) {
					if got := agent.reached(); got != want {
						w.t.Errorf("reached by %q, want %q", got, want)
					}
				}
				w.editWeb(c.update)
				check(c.old)
				w.run("b", "n1")
				check(c.both)
				agent.report("a", swarm.TaskStateShutdown)
				check(c.new)
			})
		})
	}
}

func TestOldReplicasLosePortToAnotherService(t *testing.T) {
	inWorld(t, func(w *world) {
		w.run("a", "n1")
		w.editWeb(publish(81, 9000))
		agent := w.connect("n1")
		defer agent.close()
		other := &cluster.Service{}
		other.ID, other.Spec.Name = "other", "other"
		publish(80, 1)(other)
		w.commit(cluster.CreateOf(other))
		if got := agent.reached(); got != "81:" {
			t.Errorf("reached by %q, though another service has port 80", got)
		}
	})
}

func TestAnUnprovenReplicaIsTheLastResort(t *testing.T) {
	inWorld(t, func(w *world) {
		w.run("t1", "n1")
		next := *w.store.Snapshot().Task("t1")
		next.ID, next.Status = "t2", swarm.TaskStatus{State: swarm.TaskStateStarting}
		w.commit(cluster.CreateOf(&next))
		a := w.connect("n1")
		defer a.close()
		for _, step := range []struct {
			id     string
			status swarm.TaskStatus
			want   string
		}{
			{"t2", swarm.TaskStatus{
				State: swarm.TaskStateStarting, Err: "not ready yet", ContainerStatus: &swarm.ContainerStatus{PID: 7},
			}, "t1 t2(draining) "},
			{"t1", swarm.TaskStatus{State: swarm.TaskStateFailed}, "t2 "},
			{"t2", swarm.TaskStatus{State: swarm.TaskStateFailed}, ""},
		} {
			w.commit(cluster.PatchTask(step.id, cluster.TaskPatch{Status: &step.status}))
			time.Sleep(time.Second)
			synctest.Wait()
			if got := a.routes(); got != step.want {
				t.Errorf("%s is %s: routes to %q, want %q", step.id, step.status.State, got, step.want)
			}
		}
	})
}

func TestUnhealthyReplicaIsDrained(t *testing.T) {
	inWorld(t, func(w *world) {
		w.run("t1", "n1")
		a, b := w.connect("n1"), w.connect("n2")
		defer a.close()
		defer b.close()
		b.locked(func() { b.acks = false })
		sick := &swarm.TaskStatus{State: swarm.TaskStateRunning, Err: protocol.UnhealthyText}
		w.commit(cluster.PatchTask("t1", cluster.TaskPatch{Status: sick}))
		synctest.Wait()
		if got := b.routes(); got != "t1(draining) " {
			t.Errorf("routes to %q", got)
		}
		time.Sleep(time.Second)
		a.locked(func() {
			if len(a.drained) > 0 {
				t.Error("drained before n2 has acknowledged")
			}
		})
		b.locked(func() { b.send(protocol.FromAgent{MeshAck: &protocol.MeshAck{Seq: b.seq}}) })
		time.Sleep(defaultLinger + time.Millisecond)
		a.locked(func() {
			if !slices.Equal(a.drained, []string{"t1"}) {
				t.Errorf("drained: %v, want t1", a.drained)
			}
		})
	})
}

func TestStartingReplicasAreReachedInsideWhileNoneServes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.back(swarm.ResolutionModeVIP)
		a := w.connect("n1")
		defer a.close()
		for i, id := range []string{"t1", "t2", "t3"} {
			w.assignBack(id, "n1", fmt.Sprint("10.0.1.", 5+i))
			task := *w.task(id)
			task.NetworksAttachments = append(task.NetworksAttachments, swarm.NetworkAttachment{
				Network: swarm.Network{Spec: swarm.NetworkSpec{Ingress: true}}, Addresses: []string{"10.0.0.5/24"},
			})
			w.commit(cluster.UpdateOf(&task))
		}
		starting := swarm.TaskStatus{State: swarm.TaskStateStarting}
		begun := swarm.TaskStatus{State: starting.State, ContainerStatus: &swarm.ContainerStatus{PID: 7}}
		held := begun
		held.Err = "not ready"
		for _, step := range []struct {
			id     string
			status swarm.TaskStatus
			want   string
		}{
			{"t1", starting, "t1 listed inside"},
			{"t3", starting, "t1 listed inside t3 listed inside"},
			{"t1", swarm.TaskStatus{State: swarm.TaskStateRunning}, "t1 serves published t3 listed"},
			{"t3", swarm.TaskStatus{State: starting.State, Message: "news"}, "t1 serves published t3 listed"},
			{"t3", swarm.TaskStatus{State: swarm.TaskStateFailed}, "t1 serves published"},
			{"t2", starting, "t1 serves published t2"},
			{"t2", begun, "t1 serves published t2 listed"},
			{"t2", held, "t1 serves published t2 published listed"},
			{"t1", swarm.TaskStatus{State: swarm.TaskStateFailed}, "t2 serves published"},
		} {
			w.commit(cluster.PatchTask(step.id, cluster.TaskPatch{Status: &step.status}))
			time.Sleep(time.Second)
			var got []string
			a.locked(func() {
				for _, b := range a.mesh[backService].Backends {
					for i, is := range []bool{true, !b.Draining, b.Addr != "", b.Listed, b.Inside} {
						if is {
							got = append(got, []string{b.TaskID, "serves", "published", "listed", "inside"}[i])
						}
					}
				}
			})
			if strings.Join(got, " ") != step.want {
				t.Errorf("%s is %s: %q, want %q", step.id, step.status.State, got, step.want)
			}
		}
	})
}
