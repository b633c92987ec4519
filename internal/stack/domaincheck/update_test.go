package domaincheck

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

const shopURL = "https://shop.test"

// shop is a stack whose domain is served by web, and depends on the backend php.
type shop struct {
	t        *testing.T
	web, php *cluster.Service
	now      time.Time
}

func newShop(t *testing.T, failureAction string) *shop {
	service := func(name string) *cluster.Service {
		svc := &cluster.Service{}
		svc.ID, svc.Spec.Name, svc.Spec.Labels = name, name, map[string]string{cluster.LabelStack: "shop"}
		svc.Spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: failureAction}
		image("app:1")(&svc.Spec)
		return svc
	}
	s := &shop{t: t, web: service("web"), php: service("php"), now: time.Unix(1e9, 0)}
	s.web.Spec.Labels[cluster.LabelDomain] = "shop.test:80"
	return s
}

func image(name string) func(*swarm.ServiceSpec) {
	return func(spec *swarm.ServiceSpec) { spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: name} }
}

func scale(spec *swarm.ServiceSpec) {
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(3))}
}

func (s *shop) snapshot() *cluster.Snapshot {
	state := cluster.NewState()
	state.Restore(s.web)
	state.Restore(s.php)
	return state.Snapshot()
}

// update changes php as the API does, while the domain returns a status.
func (s *shop) update(status int, edit func(*swarm.ServiceSpec)) {
	next, spec := *s.php, s.php.Spec
	edit(&spec)
	next.Version.Index, next.UpdatedAt = next.Version.Index+1, s.now
	if err := specs.Update(&next, spec, next.Version.Index, specs.Credentials{}); err != nil {
		s.t.Fatal(err)
	}
	specs.Redeploy(s.snapshot(), &next, s.php, s.now)
	next.DomainCheck = Open(s.snapshot(), s.php, &next, map[string]int{shopURL: status})
	s.php = &next
}

// expect concludes php's check after a minute with a status, and compares its image and the state of its update.
func (s *shop) expect(status int, want string) {
	s.t.Helper()
	snap, probes := s.snapshot(), Probes{}
	for range 60 {
		s.now = s.now.Add(time.Second)
		probes[shopURL] = append(probes[shopURL], outcome.Probe{Time: s.now, Status: status})
	}
	if s.php.DomainCheck != nil {
		if next := Conclude(snap, s.php, Of(snap, s.php).Evaluate(probes), s.now); next != nil {
			s.php = next
		}
	}
	got := s.php.Spec.TaskTemplate.ContainerSpec.Image
	if IsPending(snap, s.php) {
		got += " pending"
	} else if s.php.UpdateStatus != nil {
		got += " " + string(s.php.UpdateStatus.State)
	}
	if got != want {
		s.t.Errorf("after the status %d: got %q, want %q", status, got, want)
	}
}

func TestOnlyAnUpdateThatMakesADomainWorseFails(t *testing.T) {
	for statuses, want := range map[[2]int]string{
		{200, 200}: "app:2", {500, 500}: "app:2", {200, 500}: "app:1 rollback_started",
	} {
		s := newShop(t, swarm.UpdateFailureActionRollback)
		s.update(statuses[0], image("app:2"))
		s.expect(statuses[1], want)
	}
}

func TestAPauseLastsUntilTheDomainRecovers(t *testing.T) {
	s := newShop(t, swarm.UpdateFailureActionPause)
	s.update(200, image("app:2"))
	s.expect(500, "app:2 paused")
	s.update(500, image("app:3"))
	s.expect(500, "app:3 paused")
	s.expect(outcome.NotProbed, "app:3 paused")
	s.expect(200, "app:3 completed")
	if s.php.DomainCheck != nil {
		t.Errorf("the check remains: %+v", s.php.DomainCheck)
	}
}

func TestScalingDuringACheckKeepsTheVersionForARollback(t *testing.T) {
	s := newShop(t, swarm.UpdateFailureActionRollback)
	s.update(200, image("app:2"))
	s.update(500, scale)
	s.expect(500, "app:1 rollback_started")
}

func TestAStuckUpdateOfAnotherServiceOnlyDelaysAFailure(t *testing.T) {
	s := newShop(t, swarm.UpdateFailureActionRollback)
	s.web.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
	s.update(200, image("app:2"))
	s.expect(500, "app:2 pending")
	s.now = s.now.Add(outcome.StartTimeout(s.php))
	s.expect(500, "app:1 rollback_started")
}

func TestAnEarlierMigrationDoesNotRunAgain(t *testing.T) {
	s := newShop(t, swarm.UpdateFailureActionRollback)
	s.php.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	s.update(200, image("app:2"))
	s.expect(500, "app:2 paused")
}

func TestARollbackIsProbedAgain(t *testing.T) {
	s := newShop(t, swarm.UpdateFailureActionPause)
	s.update(200, image("app:2"))
	first := ID(s.snapshot(), s.php, s.now)
	s.update(200, image("app:3"))
	if err := specs.RollBack(s.php); err != nil || ID(s.snapshot(), s.php, s.now) == first {
		t.Errorf("the rollback has the probes of an earlier update, or failed: %v", err)
	}
}
