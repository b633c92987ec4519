package releases

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/stack/domaincheck"
)

const shopURL = "https://shop.test"

func withDomain(s *swarm.ServiceSpec) { s.Labels[cluster.LabelDomain] = "shop.test:80" }

// newSite returns a shop whose first release serves a page.
func newSite(t *testing.T) *shop {
	s := newShop(t)
	s.deploy(service("web", "app:1", withDomain), php("app:1"))
	return s
}

func php(image string) swarm.ServiceSpec { return service("php", image) }

// start begins a deployment whose command has stored all services and waits.
func (s *shop) start(specs ...swarm.ServiceSpec) (id string) {
	id = s.begin()
	s.write(specs...)
	s.report(id, cluster.ReleaseDeploying, true)
	return id
}

// poll asks for the outcome as a command does, for a limited time, and reports it if there is one.
func (s *shop) poll(id string, seconds int) (result api.ReleaseOutcome) {
	for range seconds {
		s.pass(1)
		result = s.probe(s.stack())
		if result.State != cluster.ReleaseRollingOut {
			s.send(id, api.ReleaseReport{State: result.State, Reason: result.Reason, Unchecked: result.Unchecked})
			break
		}
		s.report(id, cluster.ReleaseDeploying, true)
	}
	return result
}

func (s *shop) await(specs ...swarm.ServiceSpec) api.ReleaseOutcome {
	return s.poll(s.start(specs...), 120)
}

func (s *shop) send(id string, report api.ReleaseReport) {
	stack := s.stack()
	_, err := stack.Report(id, report)
	s.must(err)
	s.commit(stack.Txn())
}

func TestReleasesAreComparedWithTheLastGoodOne(t *testing.T) {
	const broken = "2 failed () php: image gives404 | " +
		"the release has broken a domain: https://shop.test returns 404 Not Found, but returned 200 OK before"
	commands := map[string]func(s *shop, id string){
		"waits":     func(s *shop, id string) { s.poll(id, 120) },
		"detaches":  func(s *shop, id string) { s.report(id, cluster.ReleaseInterrupted, true) },
		"is killed": func(*shop, string) {},
		"is interrupted": func(s *shop, id string) {
			if s.poll(id, 10).State == cluster.ReleaseRollingOut {
				s.report(id, cluster.ReleaseInterrupted, true)
			}
		},
		"loses the leader": func(s *shop, id string) {
			if s.poll(id, 10).State == cluster.ReleaseRollingOut {
				clear(s.probes)
				s.poll(id, 120)
			}
		},
	}
	type deployFunc = func(swarm.ServiceSpec)
	for name, c := range map[string]struct {
		steps func(s *shop, deploy deployFunc)
		want  []string // after the first release
	}{
		"a good release": {func(_ *shop, deploy deployFunc) { deploy(php("app:2")) }, []string{"2 succeeded"}},
		"a repeated broken release": {func(_ *shop, deploy deployFunc) {
			deploy(php("gives404"))
			deploy(php("gives404"))
		}, []string{broken}},
		"a repetition that works": {func(s *shop, deploy deployFunc) {
			deploy(php("gives404"))
			s.outage = 200
			deploy(php("gives404"))
		}, []string{broken, "3 succeeded"}},
		"two broken releases and a rollback": {func(s *shop, deploy deployFunc) {
			deploy(php("gives404"))
			deploy(php("gives404:2"))
			s.rollBack(0)
			s.expectRunning("php app:1", "web app:1")
		}, []string{broken, "3 failed", "4 succeeded"}},
		"a rollback to a broken release": {func(s *shop, deploy deployFunc) {
			deploy(php("gives404"))
			s.rollBack(0)
			s.rollBack(2)
			s.expectRunning("php gives404", "web app:1")
		}, []string{broken, "3 succeeded", "4 failed"}},
		"a broken release is overtaken": {func(s *shop, deploy deployFunc) {
			s.poll(s.start(php("gives404")), 10)
			deploy(php("gives404:2"))
		}, []string{"2 superseded", "3 failed"}},
		"something else has broken the site": {func(s *shop, deploy deployFunc) {
			s.outage = 500
			deploy(php("app:2"))
		}, []string{"2 succeeded"}},
		"off is needed once": {func(_ *shop, deploy deployFunc) {
			off := func(s *swarm.ServiceSpec) { s.Labels[settings.UpdateReadyTimeout.Label] = "off" }
			deploy(php("gives404"))
			deploy(service("web", "app:1", withDomain, off))
			deploy(service("web", "app:1", withDomain))
			deploy(php("gives404:2"))
			deploy(php("gives500"))
		}, []string{broken, "3 succeeded", "4 succeeded", "5 succeeded", "6 failed"}},
		"no node can probe": {func(s *shop, deploy deployFunc) {
			s.outage = outcome.NotProbed
			deploy(php("gives404"))
		}, []string{"2 unchecked"}},
		"the replicas recover, but the site does not": {func(s *shop, deploy deployFunc) {
			s.must(s.SetBehavior(simulate.Behavior{Image: "gives404", Do: simulate.Crash}))
			deploy(service("x", "gives404"))
			s.must(s.SetBehavior(simulate.Behavior{Image: "gives404", Do: simulate.Obey}))
			s.pass(120)
		}, []string{"2 failed () x: added | the release has broken a domain"}},
	} {
		for how, command := range commands {
			t.Run(name+"/the command "+how, func(t *testing.T) {
				s := newSite(t)
				c.steps(s, func(spec swarm.ServiceSpec) {
					command(s, s.start(spec))
					s.pass(120)
				})
				s.expectHistory(append([]string{"1 succeeded"}, c.want...)...)
			})
		}
	}
}

func TestABrokenDomainCausesTheFailureAction(t *testing.T) {
	for name, command := range map[string]func(*shop, string){
		"waits":    func(s *shop, id string) { s.poll(id, 120) },
		"detaches": func(s *shop, id string) { s.report(id, cluster.ReleaseInterrupted, true) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.deploy(service("web", "app:0", withDomain, goesBack), php("app:1"))
			s.deploy(service("web", "app:1", withDomain, goesBack))
			command(s, s.start(service("php", "gives404", goesBack)))
			s.pass(120)
			s.expectRunning("php app:1", "web app:1")
			s.expectHistory("1 succeeded", "2 succeeded", "3 failed")
		})
	}
}

func TestAServerThatIsNeverRestartedTakesItsFailureAction(t *testing.T) {
	s := newSite(t)
	s.await(service("php", "gives404", goesBack, noRestart))
	s.pass(60)
	s.expectRunning("php app:1", "web app:1")
}

func TestAFailedRollbackEndsTheCheckOfTheUpdateThatItUndoes(t *testing.T) {
	s := newSite(t)
	s.write(php("app:2"))
	updated := *s.service("php")
	updated.DomainCheck = &cluster.DomainCheck{Expected: map[string]int{shopURL: 200}}
	s.must(s.Commit(cluster.UpdateOf(&updated)))
	s.outage = 500
	s.rollBack(1)
	s.expectHistory("1 succeeded", "2 ", "3 failed")
	if domaincheck.IsPending(s.Snapshot(), s.service("php")) {
		t.Error("the check is still open, so its failure action can bring back app:2")
	}
}

func TestAReleaseRecoversWithItsDomain(t *testing.T) {
	s := newSite(t)
	s.await(php("gives500"))
	if s.pass(60); s.service("php").UpdateStatus.State != swarm.UpdateStatePaused {
		t.Errorf("after the failure: %+v", s.service("php").UpdateStatus)
	}
	s.outage = 200
	s.pass(120)
	s.expectHistory("1 succeeded", "2 succeeded () php: image gives500 | the release has broken a domain")
	if php := s.service("php"); php.UpdateStatus.State != swarm.UpdateStateCompleted || php.DomainCheck != nil {
		t.Errorf("after the recovery: %+v, %+v", php.UpdateStatus, php.DomainCheck)
	}
}

func TestOnlyAFailureThatBrokeTheSiteIsInherited(t *testing.T) {
	for status, want := range map[int]cluster.ReleaseState{200: cluster.ReleaseSucceeded, 502: cluster.ReleaseFailed} {
		s := newSite(t)
		id := s.start(php("bad"))
		s.outage = status
		s.poll(id, 120)
		s.pass(60)
		s.outage = 500
		if got := s.await(php("app:2")); got.State != want {
			t.Errorf("after a failure that left the status %d: %+v", status, got)
		}
	}
}

func TestAStoppedBackendIsAnExcuseOnlyWhileItStaysStopped(t *testing.T) {
	for n, want := range map[uint64]cluster.ReleaseState{0: cluster.ReleaseSucceeded, 1: cluster.ReleaseFailed} {
		s := newSite(t)
		page := cluster.BaselinePort{Name: "shop.test", Port: 80, Listens: true, Responds: true, Status: 200}
		s.must(s.Commit(cluster.CreateOf(&cluster.Baseline{ID: s.service("web").ID, Ports: []cluster.BaselinePort{page}})))
		s.write(service("php", "app:1", replicas(0)))
		s.outage = 500
		s.pass(10)
		if got := s.await(service("php", "app:2", replicas(n))); got.State != want {
			t.Errorf("with %d replicas: %+v", n, got)
		}
	}
}

func TestASiteThatFailsNoReleaseGetsAWarning(t *testing.T) {
	for status, want := range map[int]string{500: "showed no page before either", outcome.NotProbed: "went unchecked"} {
		s := newSite(t)
		s.outage = status
		if got := s.await(php("app:2")); !strings.Contains(fmt.Sprint(got.Warnings), want) {
			t.Errorf("with the status %d: %+v", status, got)
		}
	}
}

func TestAChangeByOtherCommandsIsComparedToo(t *testing.T) {
	for status, want := range map[int]string{200: "3 succeeded", 404: "3 failed", outcome.NotProbed: "3 unchecked"} {
		s := newSite(t)
		s.deploy(php("gives404"))
		s.write(php("app:3"))
		s.outage = status
		s.pass(60)
		s.begin()
		s.expectHistory("1 succeeded", "2 failed", want, "4 deploying")
	}
}

func TestRollbackPrefersAReleaseWhoseDomainsWereProbed(t *testing.T) {
	for _, failures := range []int{1, Kept} {
		s := newSite(t)
		s.outage = outcome.NotProbed
		s.deploy(php("app:2"))
		s.expectHistory("1 succeeded", "2 unchecked")
		for n := range failures {
			s.report(s.start(php(fmt.Sprint("other:", n))), cluster.ReleaseFailed, true)
		}
		if to := s.rollBack(0).To.Number; to != 1 {
			t.Errorf("after %d failures, it went back to release %d", failures, to)
		}
	}
}

func TestWhichDomainsAreAsked(t *testing.T) {
	timeout := func(value string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.Labels[settings.UpdateReadyTimeout.Label] = value }
	}
	for name, c := range map[string]struct {
		edit func(*swarm.ServiceSpec)
		want []time.Duration
	}{
		"by default":     {replicas(1), []time.Duration{5 * time.Minute}},
		"a slow program": {timeout("15m"), []time.Duration{15 * time.Minute}},
		"off":            {timeout("off"), nil},
		"scaled to 0":    {replicas(0), nil},
	} {
		s := newShop(t)
		s.write(service("web", "app:1", withDomain, c.edit))
		_, responses := s.stack().Domains()
		waits := func(a api.DomainResponse, d time.Duration) bool { return a.ReadyTimeout == d }
		if !slices.EqualFunc(responses, c.want, waits) {
			t.Errorf("%s: got %+v, want %v", name, responses, c.want)
		}
	}
}

func TestEditedFilesAreNoChangeOfTheMount(t *testing.T) {
	sent := func(name, id string) []swarm.ServiceSpec {
		spec := service("php", "app:1")
		spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{
			{Type: mount.TypeBind, Source: cluster.SentSource(name, id), Target: "/app"},
		}
		return []swarm.ServiceSpec{spec}
	}
	for name, want := range map[string]string{"src": "php: files of src", "other": "php: mount /app"} {
		if got := describeChanges("shop", sent("src", "sha256:1"), sent(name, "sha256:2")); got[0] != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTheFirstReleaseOfASiteMustRespond(t *testing.T) {
	const succeeded, failed = cluster.ReleaseSucceeded, cluster.ReleaseFailed
	for _, c := range []struct {
		name            string
		status, seconds int // of the outage
		isAdded         bool
		want            cluster.ReleaseState
	}{
		{"errors", 500, 1000, false, failed},
		{"no connection", outcome.NoConnection, 1000, false, failed},
		{"added to a stack", 500, 1000, true, failed},
		{"no page", 404, 1000, false, succeeded},
		{"errors during the setup", 500, 25, false, succeeded},
		{"a slow start", 502, 200, false, succeeded},
	} {
		s := newShop(t)
		if c.isAdded {
			s.deploy(php("app:1"))
		}
		deploy := func(seconds int) api.ReleaseOutcome {
			s.outage = c.status
			id := s.start(service("web", "app:1", withDomain), php("app:1"))
			if result := s.poll(id, seconds); result.State != cluster.ReleaseRollingOut {
				return result
			}
			s.outage = 0
			return s.poll(id, 120)
		}
		if got := deploy(c.seconds); got.State != c.want {
			t.Errorf("%s: %+v", c.name, got)
		}
		if c.want != failed {
			continue
		}
		if got := deploy(c.seconds); got.State != failed {
			t.Errorf("%s, once more: %+v", c.name, got)
		}
		if got := deploy(15); got.State != succeeded {
			t.Errorf("%s, repaired: %+v", c.name, got)
		}
	}
}
