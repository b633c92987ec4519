package releases

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// defaultPatience is shorter than the default for a new replica, because visitors get the errors meanwhile.
const defaultPatience = time.Minute

// uncheckedFor is how long an interrupted release whose replicas run is still held to its domains.
const uncheckedFor = 15 * time.Minute

// Domains returns the domains by which a release is judged, and their answers without a status. A service has none if
// its checks are off, or if it is to have no replica.
func (s *Stack) Domains() (domains []cluster.Domain, answers []api.DomainAnswer) {
	var expected map[string]int
	for _, r := range slices.Backward(s.history) {
		if r.State != cluster.ReleaseDeploying {
			settled := r.State == cluster.ReleaseSucceeded && wallclock.Age(r.UpdatedAt, s.now) > uncheckedFor
			if r.State == cluster.ReleaseInterrupted || !settled && !s.hasDrifted(r) { // it is completed or repeated
				expected = r.Expected
			}
			break
		}
	}
	for _, svc := range s.services {
		patience := defaultPatience
		if svc.Spec.Labels[settings.UpdateReadyTimeout.Label] != "" {
			patience = settings.ReadyTimeoutOf(svc.Spec.Labels)
		}
		if patience == 0 || svc.Spec.Mode.Replicated != nil && settings.Replicas(&svc.Spec) == 0 {
			continue
		}
		for _, d := range domain.Of(&svc.Spec) {
			domains = append(domains, d)
			answers = append(answers, api.DomainAnswer{
				URL: d.URL(), Service: svc.Spec.Name, Expected: expected[d.URL()], Patience: patience,
				Guarded: cluster.HasGuardedDomain(svc.Spec.Labels),
			})
		}
	}
	return domains, answers
}

// expectedOf returns the part of a report's expectations that is about the stack's domains, nil if there is none.
func (s *Stack) expectedOf(report api.ReleaseReport) map[string]int {
	expected := make(map[string]int)
	_, answers := s.Domains()
	for _, a := range answers {
		if status := report.Expected[a.URL]; status != 0 {
			expected[a.URL] = status
		}
	}
	if len(expected) == 0 || s.snap.CheckFeature(cluster.FeatureDomainCheck) != nil {
		return nil
	}
	return expected
}

// keepGuards gives an earlier spec the guards of its service, and those of the services that serve its domains now.
// It refuses to choose between guards that differ.
func (b *rollback) keepGuards(spec *swarm.ServiceSpec) error {
	had := domain.Of(spec)
	owners := domain.Owners(b.snap, "")
	isTaken := func(now cluster.Domain) bool {
		return slices.ContainsFunc(had, func(d cluster.Domain) bool {
			return d.SameRoute(now) || owners[domain.Route(d)] == nil && domain.Covers(now, d)
		})
	}
	earlier := spec.Labels
	for _, guard := range domain.Guards {
		var from *cluster.Service
		for _, svc := range b.services {
			if !domain.HasGuard(svc, guard) ||
				svc.Spec.Name != spec.Name && !slices.ContainsFunc(domain.Of(&svc.Spec), isTaken) {
				continue
			}
			kept, _ := settings.GuardsAfterRollback(earlier, svc.Spec.Labels)
			if b.ByKey {
				kept = restriction.Pinned(b.snap, svc, kept)
			}
			if from != nil && kept[guard] != spec.Labels[guard] {
				return fmt.Errorf("it would take the place of %s and %s, whose labels %s differ: "+
					"give both the same value first, or deploy the earlier file", from.Spec.Name, svc.Spec.Name, guard)
			}
			spec.Labels, _ = domain.KeepGuards(spec.Labels, map[string]string{guard: kept[guard]})
			from = svc
		}
		if from == nil && earlier[guard] != "" {
			b.notef("The %s.", rules.Restored(spec.Name, guard))
		}
	}
	for _, note := range rules.KeptByRollback(*spec, earlier) {
		b.keepsGuards = true
		b.notef("The %s.", note)
	}
	return nil
}
