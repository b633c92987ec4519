package releases

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
)

const shopURL = "https://shop.test"

func withDomain(s *swarm.ServiceSpec) { s.Labels[cluster.LabelDomain] = "shop.test:80" }

// endsOwing makes a second release, whose command ends in a state and reports that the domain showed a page before.
func endsOwing(t *testing.T, state cluster.ReleaseState) *shop {
	s := newShop(t)
	s.deploy(service("web", "app:1", withDomain), service("php", "app:1"))
	id := s.begin()
	s.write(service("php", "app:2"))
	s.reportOwing(id, state)
	s.pass(120)
	return s
}

func (s *shop) reportOwing(id string, state cluster.ReleaseState) {
	stack := s.stack()
	_, err := stack.Report(id, api.ReleaseReport{State: state, Written: true, Expected: map[string]int{shopURL: 200}})
	s.must(err)
	s.commit(stack.Txn())
}

func (s *shop) expectOwed(want int) {
	s.t.Helper()
	if _, answers := s.stack().Domains(); len(answers) != 1 || answers[0].Expected != want {
		s.t.Errorf("got %+v, want the expected status %d", answers, want)
	}
}

func TestOnlyItsDomainMendsAReleaseThatBrokeOne(t *testing.T) {
	s := endsOwing(t, cluster.ReleaseFailed)
	s.expectHistory("1 succeeded", "2 failed")
	s.deploy(service("php", "app:2")) // with --detach
	s.expectHistory("1 succeeded", "2 failed")

	id := s.begin()
	s.expectOwed(200)
	s.report(id, cluster.ReleaseSucceeded, true)
	s.expectHistory("1 succeeded", "2 failed", "3 succeeded")
	s.expectOwed(0)
}

func TestAnotherVersionOwesNothing(t *testing.T) {
	s := endsOwing(t, cluster.ReleaseFailed)
	s.begin()
	s.write(service("php", "app:3"))
	s.expectOwed(0)
}

func TestRepetitionJudgesAnInterruptedRelease(t *testing.T) {
	s := endsOwing(t, cluster.ReleaseInterrupted)
	id := s.begin()
	s.expectOwed(200)
	s.reportOwing(id, cluster.ReleaseFailed)
	s.pass(120)
	s.expectHistory("1 succeeded", "2 failed")
	s.rollBack(0)
	s.expectRunning("php app:1", "web app:1")

	s = endsOwing(t, cluster.ReleaseInterrupted)
	s.report(s.begin(), cluster.ReleaseSucceeded, true)
	s.expectHistory("1 succeeded", "2 succeeded")
	s.expectOwed(0)
}

func TestWhichDomainsAreAsked(t *testing.T) {
	timeout := func(value string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.Labels[settings.UpdateReadyTimeout.Label] = value }
	}
	for name, c := range map[string]struct {
		edit func(*swarm.ServiceSpec)
		want []time.Duration
	}{
		"by default":     {replicas(1), []time.Duration{time.Minute}},
		"a slow program": {timeout("15m"), []time.Duration{15 * time.Minute}},
		"off":            {timeout("off"), nil},
		"scaled to 0":    {replicas(0), nil},
	} {
		s := newShop(t)
		s.write(service("web", "app:1", withDomain, c.edit))
		_, answers := s.stack().Domains()
		waits := func(a api.DomainAnswer, d time.Duration) bool { return a.Patience == d }
		if !slices.EqualFunc(answers, c.want, waits) {
			t.Errorf("%s: got %+v, want %v", name, answers, c.want)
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

func TestInterruptedReleaseOwesNothingLater(t *testing.T) {
	s := endsOwing(t, cluster.ReleaseInterrupted)
	s.pass(15 * 60)
	s.expectOwed(0)
}

func TestOvertakingDeploymentInheritsTheDoubt(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1", withDomain), service("php", "app:1"))
	id := s.begin()
	s.write(service("php", "app:2"))
	s.reportOwing(id, cluster.ReleaseDeploying)
	s.report(id, cluster.ReleaseDeploying, true)
	s.begin()
	s.expectOwed(200)
}

func TestRollbackPrefersAReleaseWhoseDomainsWereAsked(t *testing.T) {
	for _, failures := range []int{1, Kept} {
		s := endsOwing(t, cluster.ReleaseInterrupted)
		s.expectHistory("1 succeeded", "2 unchecked")
		for n := range failures {
			id := s.begin()
			s.write(service("php", "app:3", replicas(uint64(n+1))))
			s.report(id, cluster.ReleaseFailed, true)
		}
		if to := s.rollBack(0).To.Number; to != 1 {
			t.Errorf("after %d failures, it went back to release %d", failures, to)
		}
	}
}
