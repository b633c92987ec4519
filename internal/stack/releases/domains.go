package releases

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/stack/domaincheck"
)

// This file applies domain checks to a release: it fails if a domain responds with a worse HTTP status than expected.
// The expected statuses come from probes before the deployment, and from earlier checks that have not passed yet.

// brokenDomain begins the stored reason of a release. It serves as a code and must stay.
const brokenDomain = "the release has broken a domain: "

// brokenPort takes its place for a published HTTP port.
const brokenPort = "the release has broken a published port: "

// failureActionWindow is how long after a release's failure a broken domain still causes a failure action. Later, the
// cause is probably another one.
const failureActionWindow = time.Hour

// BrokeDomain reports whether a release has failed because of a domain, although its services were ready.
func BrokeDomain(r *cluster.Release) bool {
	hasCode := strings.HasPrefix(r.Reason, brokenDomain) || strings.HasPrefix(r.Reason, brokenPort)
	return r.State == cluster.ReleaseFailed && hasCode
}

func (s *Stack) domainCheck(expected map[string]int) domaincheck.Check {
	return domaincheck.Check{Snapshot: s.snap, Services: s.services, Expected: expected}
}

// Domains returns the domains by which a release is evaluated, and their descriptions without a status.
func (s *Stack) Domains() ([]cluster.Domain, []api.DomainResponse) {
	return s.domainCheck(cmp.Or(s.newest(), &cluster.Release{}).Expected).Domains()
}

// owed returns the HTTP statuses, by URL, that the domain checks of earlier releases and updates still expect.
func (s *Stack) owed() map[string]int {
	owed := make(map[string]int)
	if len(s.history) > 0 && len(s.stored) > 0 {
		last := s.stored[len(s.stored)-1]
		servicesWatch := last.State == cluster.ReleaseFailed
		if !servicesWatch || BrokeDomain(last) && s.RunsNewest() {
			maps.Copy(owed, last.Expected)
		}
	}
	for _, svc := range s.services {
		for url, status := range cmp.Or(svc.DomainCheck, &cluster.DomainCheck{}).Expected {
			if !outcome.Worse(owed[url], status) {
				owed[url] = status
			}
		}
	}
	return owed
}

// expected returns [cluster.Release.Expected] for a release that begins. before is nil if it undoes the newest one.
func (s *Stack) expected(before map[string]int) map[string]int {
	if last := s.newest(); before == nil && last != nil {
		before = last.Expected
	}
	return domaincheck.Expect(s.domainCheck(s.owed()), before, s.hasStoppedService())
}

// expectedOfRollback adapts the result of [Stack.expected] to the versions that a rollback restores.
func (s *Stack) expectedOfRollback(to *cluster.Release, expected map[string]int) map[string]int {
	for _, svc := range s.services {
		if spec := specNamed(to.Services, svc.Spec.Name); spec != nil {
			expected = domaincheck.ExpectRestored(s.snap, svc, spec, expected)
		}
	}
	return expected
}

// hasStoppedService reports whether a service has been scaled to 0 since the last deployment or rollback.
func (s *Stack) hasStoppedService() bool {
	for _, r := range slices.Backward(s.history) {
		if !r.Found {
			return slices.ContainsFunc(s.services, func(svc *cluster.Service) bool {
				was := specNamed(r.Services, svc.Spec.Name)
				return was != nil && !outcome.IsStopped(was) && outcome.IsStopped(&svc.Spec)
			})
		}
	}
	return false
}

// leavesStopped names a service whose scaling to 0 has broken a good release, if the newest one leaves it at that.
func (s *Stack) leavesStopped() string {
	if len(s.history) < 3 {
		return ""
	}
	good, found := s.history[len(s.history)-3], s.history[len(s.history)-2]
	if good.State != cluster.ReleaseSucceeded || !found.Found || found.State != cluster.ReleaseFailed {
		return ""
	}
	for _, svc := range s.services {
		was, then := specNamed(good.Services, svc.Spec.Name), specNamed(found.Services, svc.Spec.Name)
		wasScaledDown := was != nil && then != nil && !outcome.IsStopped(was) && outcome.IsStopped(then)
		if wasScaledDown && outcome.IsStopped(&svc.Spec) {
			return svc.Spec.Name
		}
	}
	return ""
}

// stillBroken describes a domain that is worse than a release expects, by [Stack.Before]. unchecked is set if a domain
// was not probed.
func (s *Stack) stillBroken(r *cluster.Release) (description string, unchecked bool) {
	_, responses := s.domainCheck(r.Expected).Domains()
	for _, a := range responses {
		switch status, tried := s.Before[a.URL]; {
		case !outcome.Worse(a.Expected, status):
		case !tried, status == outcome.NotProbed:
			unchecked = true
		default:
			return domaincheck.WithStatus(a, status).Comparison(), false
		}
	}
	return "", unchecked
}

// firstSites returns the URLs of the domains that a deployment releases for the first time. One that only moves to
// another service, or replaces another name, keeps its history.
func (s *Stack) firstSites(r *cluster.Release) map[string]bool {
	good, first := cmp.Or(lastSuccess(s.history), &cluster.Release{}), make(map[string]bool)
	for _, svc := range s.deployed(r) {
		was := specNamed(good.Services, svc.Spec.Name)
		for _, d := range domain.Of(&svc.Spec) {
			first[d.URL()] = r.Restores == 0 && (was == nil || !cluster.HasDomain(was.Labels))
		}
	}
	for _, spec := range good.Services {
		for _, d := range domain.Of(&spec) {
			delete(first, d.URL())
		}
	}
	return first
}

// sitesOutcome returns the state of the newest release, whose services are ready.
func (s *Stack) sitesOutcome(r *cluster.Release) api.ReleaseOutcome {
	check := s.domainCheck(r.Expected)
	check.Required = s.firstSites(r)
	result := check.Evaluate(s.Probes)
	if name := s.leavesStopped(); name != "" && result.State == cluster.ReleaseFailed {
		warning := result.Reason + "; it has been broken since " + name + " was scaled to 0"
		failing := slices.Concat(result.Broken, result.Failing)
		return api.ReleaseOutcome{State: cluster.ReleaseSucceeded, Warnings: []string{warning}, Failing: failing}
	}
	for _, a := range result.Broken {
		site := s.snap.ServiceNamed(a.Service)
		if outcome.IsUnderWay(r) && domaincheck.AwaitsDependency(s.snap, site, s.now) {
			return api.ReleaseOutcome{State: cluster.ReleaseRollingOut, Reason: a.String(), ServiceID: site.ID}
		}
	}
	if result.State == cluster.ReleaseFailed {
		code := brokenDomain
		if result.Broken[0].IsPort {
			code = brokenPort
		}
		result.Reason = code + result.Reason
	}
	return result
}

// informServices passes the outcome of r, which is not in the history yet, on to the services.
func (s *Stack) informServices(r *cluster.Release) {
	switch {
	case r.State == cluster.ReleaseFailed:
		s.passFailureOn(r)
	case r.State == cluster.ReleaseSucceeded && !isUnchecked(r):
		for _, svc := range s.services {
			if svc.DomainCheck != nil {
				s.changes = append(s.changes, cluster.UpdateOf(domaincheck.Pass(s.snap, svc, s.now)))
			}
		}
	}
}

// passFailureOn gives the services the failure of a release. If it has broken a domain, those
// that it has changed take their failure action. In any case they watch the domains until these work.
func (s *Stack) passFailureOn(r *cluster.Release) {
	domains, _ := s.Domains()
	if len(domains) == 0 {
		return
	}
	good := cmp.Or(lastSuccess(s.history), &cluster.Release{})
	oldNames := specs.Renames(good.Services, r.Services)
	// A rollback that fails must not bring back what it was to undo.
	acts := BrokeDomain(r) && r.Restores == 0 && wallclock.Age(r.UpdatedAt, s.now) < failureActionWindow
	broken, unchecked := s.stillBroken(r)
	sitesWork := s.Before != nil && broken == "" && !unchecked && !BrokeDomain(r)
	for _, svc := range s.services {
		if sitesWork && !outcome.IsUpdating(svc.Service) {
			continue
		}
		was := specNamed(good.Services, cmp.Or(oldNames[svc.Spec.Name], svc.Spec.Name))
		isChanged := was != nil && domaincheck.Changes(*was, svc.Spec) && !slices.Contains(r.Once, svc.Spec.Name)
		// The open check of an update that the release has undone would roll back to that update.
		if !isChanged && len(readiness.Sites(&svc.Spec)) == 0 && svc.DomainCheck == nil {
			continue
		}
		if isChanged && acts && !domaincheck.RunsOnce(s.snap, svc, s.now) {
			reason := strings.TrimPrefix(strings.TrimPrefix(r.Reason, brokenDomain), brokenPort)
			svc = domaincheck.Fail(s.snap, svc, reason, s.now)
		}
		s.changes = append(s.changes, cluster.UpdateOf(domaincheck.WatchForRecovery(svc, r.Expected)))
	}
}
