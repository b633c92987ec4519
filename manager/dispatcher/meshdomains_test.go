package dispatcher

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// served returns the replicas behind each domain of the web service, with their ports.
func (a *fakeAgent) served() string {
	synctest.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []string
	s := a.mesh[webService]
	for _, d := range s.Domains {
		out = append(out, d.Name+d.Path+":")
		for _, b := range s.Backends {
			if port := b.DomainPort(d); port != 0 && !b.Draining {
				out = append(out, fmt.Sprint(b.TaskID, "/", port))
			}
		}
	}
	return strings.Join(out, " ")
}

func TestDomainsLeadToThePortOfEachReplica(t *testing.T) {
	inWorld(t, func(w *world) {
		update := func(domains, image string) {
			w.editWeb(func(s *cluster.Service) {
				s.PreviousSpec, s.Endpoint = new(s.Spec), swarm.Endpoint{}
				s.SpecVersion.Index++
				s.Spec.Labels = map[string]string{cluster.LabelDomain: domains}
				s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
			})
		}
		edit := func(id string, change func(*cluster.Task)) {
			task := *w.store.Snapshot().Task(id)
			change(&task)
			w.commit(cluster.UpdateOf(&task))
		}
		run := func(id string, exposed ...uint16) {
			w.run(id, "n1")
			edit(id, func(task *cluster.Task) {
				s := w.store.Snapshot().Service(webService)
				task.SpecVersion, task.ServiceAnnotations = s.SpecVersion, s.Spec.Annotations
				task.Status.Message = protocol.IPv6("networks").Message(protocol.ExposedPorts(exposed).Message("started"))
			})
		}
		update("A.test", "app:1")
		run("a", 80)
		agent := w.connect("n1")
		defer agent.close()
		check := func(when, want string) {
			if got := agent.served(); got != want {
				w.t.Errorf("%s: %q, want %q", when, got, want)
			}
			if anew := newMeshTable(w.store.Snapshot()).current.Service(webService); anew != nil &&
				len(anew.Domains) != strings.Count(want, ":") {
				w.t.Errorf("%s: the next leader has the domains %v", when, anew.Domains)
			}
		}
		check("without a port", "a.test: a/80")
		update("a.test:81 b.test/x", "app:1")
		check("after a new port alone", "a.test: a/81 b.test/x: a/80")
		update("a.test:82 b.test/x", "app:2")
		run("b", 82, 83)
		check("during an update with a new port", "a.test: a/81 b/82 b.test/x: a/80")
		edit("a", func(task *cluster.Task) { task.DesiredState = swarm.TaskStateShutdown })
		check("during the drain", "a.test: b/82 b.test/x:")
		update("", "app:2")
		check("without domains", "")

		edit("b", func(task *cluster.Task) { task.DesiredState = swarm.TaskStateShutdown })
		update("a.test:1", "app:3")
		run("c", 80)
		update("a.test:80", "app:3")
		update("a.test:80", "app:4")
		update("a.test:80", "app:5")
		check("two updates after a wrong port was corrected", "a.test: c/80")
		w.editWeb(func(s *cluster.Service) {
			s.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test:80", cluster.LabelDomainPassword: "missing"}
		})
		check("with a guard, for a node that knows no rules", "a.test:")
	})
}

// The proxy cannot start, and the CA cannot ask it, for as long as old replicas keep port 80.
func TestOldReplicasLosePort80ToADomain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.run("a", "n1")
		agent := w.connect("n1")
		defer agent.close()
		w.editWeb(func(s *cluster.Service) {
			s.Endpoint, s.Spec.Labels = swarm.Endpoint{}, map[string]string{cluster.LabelDomain: "a.test:8000"}
		})
		if ports, domains := agent.reached(), agent.served(); ports != "" || domains != "a.test: a/8000" {
			t.Errorf("the old replica has the ports %q and the domains %q", ports, domains)
		}
	})
}

func TestProxiesLearnWhileAnUpdateComparesVersions(t *testing.T) {
	inWorld(t, func(w *world) {
		w.run("a", "n1")
		agent := w.connect("n1")
		defer agent.close()
		for _, state := range []swarm.UpdateState{"completed", "updating", "paused"} {
			w.editWeb(func(s *cluster.Service) {
				s.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test", "miniswarm.update.max-error-rate": "2%"}
				s.UpdateStatus = &swarm.UpdateStatus{State: state, StartedAt: new(s.CreatedAt)}
			})
			synctest.Wait()
			agent.mu.Lock()
			if got := agent.mesh[webService].ComparesVersions; got != (state == "updating") {
				w.t.Errorf("%s: %v", state, got)
			}
			agent.mu.Unlock()
		}
	})
}

func TestARejectedVersionServesOnlyWithoutAGoodReplica(t *testing.T) {
	inWorld(t, func(w *world) {
		edit := func(id string, change func(*cluster.Task)) {
			task := *w.store.Snapshot().Task(id)
			change(&task)
			w.commit(cluster.UpdateOf(&task))
		}
		reject := func(versions ...uint64) {
			w.editWeb(func(s *cluster.Service) {
				s.Spec.Labels, s.RejectedVersions = map[string]string{cluster.LabelDomain: "a.test:80"}, versions
			})
		}
		w.run("good", "n1")
		w.run("bad", "n1")
		edit("bad", func(task *cluster.Task) { task.SpecVersion.Index = 7 })
		agent := w.connect("n1")
		defer agent.close()
		check := func(when, want string) {
			if got := agent.served(); got != want {
				w.t.Errorf("%s: %q, want %q", when, got, want)
			}
			anew := newMeshTable(w.store.Snapshot()).current.Service(webService)
			if anew.Backend("bad").Draining == strings.Contains(want, "bad") {
				w.t.Errorf("%s: the next leader has %+v", when, anew.Backends)
			}
		}
		reject(7)
		check("rejected", "a.test: good/80")
		reject()
		check("accepted", "a.test: bad/80 good/80")
		reject(7)
		edit("good", func(task *cluster.Task) { task.DesiredState = swarm.TaskStateShutdown })
		check("without a good replica", "a.test: bad/80")
	})
}
