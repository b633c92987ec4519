package releases

import (
	"fmt"
	"maps"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// brokenDomain begins the stored reason of a release, also from a command of 0.5. It serves as a code and must stay.
const brokenDomain = "the release has broken a domain: "

// BrokeDomain reports whether a release has failed because of a domain, although its services were ready.
func BrokeDomain(r *cluster.Release) bool {
	return r.State == cluster.ReleaseFailed && strings.HasPrefix(r.Reason, brokenDomain)
}

// Domains returns the domains by which a release is evaluated, and their responses without a status. A service has none
// if its checks are off, or if it is to have no replica.
func (s *Stack) Domains() (domains []cluster.Domain, answers []api.DomainAnswer) {
	expected := s.inherited()
	for _, svc := range s.services {
		timeout := tasktime.SlowStart // shorter than for a new replica, because visitors get the errors meanwhile
		if svc.Spec.Labels[settings.UpdateReadyTimeout.Label] != "" {
			timeout = settings.ReadyTimeoutOf(svc.Spec.Labels)
		}
		if timeout == 0 || svc.Spec.Mode.Replicated != nil && settings.Replicas(&svc.Spec) == 0 {
			continue
		}
		for _, d := range domain.Of(&svc.Spec) {
			domains = append(domains, d)
			answers = append(answers, api.DomainAnswer{
				URL: d.URL(), Service: svc.Spec.Name, Expected: max(0, expected[d.URL()]), Patience: timeout,
				Guarded: cluster.HasGuardedDomain(svc.Spec.Labels),
			})
		}
	}
	return domains, answers
}

// Expected returns the status that the newest release must match at a domain, 0 for none.
func (s *Stack) Expected(d cluster.Domain) int { return s.inherited()[d.URL()] }

// inherited returns the statuses of the last good release, nil if the newest release is good.
func (s *Stack) inherited() map[string]int {
	if last := s.newest(); last != nil {
		return last.Expected
	}
	return nil
}

// expected returns [cluster.Release.Expected] for a release that begins. If the newest release is good, a broken domain
// has another cause, and nothing is expected of it.
func (s *Stack) expected(before map[string]int) map[string]int {
	expected := make(map[string]int)
	maps.Copy(expected, s.inherited())
	for url, status := range before {
		if !outcome.Worse(expected[url], status) {
			expected[url] = status
		}
	}
	if len(expected) == 0 || s.snap.CheckFeature(cluster.FeatureDomainCheck) != nil {
		return nil
	}
	return expected
}

// ofOwnDomains returns those of a client's statuses that are about the stack's domains.
func (s *Stack) ofOwnDomains(statuses map[string]int) map[string]int {
	own := make(map[string]int)
	_, answers := s.Domains()
	for _, a := range answers {
		if status, ok := statuses[a.URL]; ok {
			own[a.URL] = status
		}
	}
	return own
}

// stillBroken describes a domain that has not recovered from a failed release by [Stack.Before]. unchecked is set if
// such a domain was not probed.
func (s *Stack) stillBroken() (description string, unchecked bool) {
	_, answers := s.Domains()
	for _, a := range answers {
		switch status, tried := s.Before[a.URL]; {
		case !outcome.Worse(a.Expected, status):
		case !tried, status == outcome.NotProbed:
			unchecked = true
		default:
			a.Status = status
			return a.Comparison(), false
		}
	}
	return "", unchecked
}

// sitesOutcome returns the state of the newest release, whose services are ready.
func (s *Stack) sitesOutcome(r *cluster.Release) api.ReleaseOutcome {
	total := api.ReleaseOutcome{State: cluster.ReleaseSucceeded}
	domains, answers := s.Domains()
	if err := s.snap.CheckFeature(cluster.FeatureDomainCheck); err != nil && len(domains) > 0 {
		total.Warnings = []string{"the domains went unchecked: " + err.Error()}
		return total
	}
	var failures, waits []string
	for i, a := range answers {
		baseline, known := r.Expected[a.URL]
		site := outcome.EvaluateSite(
			outcome.Site{Baseline: baseline, New: !known, Timeout: a.Patience, Probes: s.Probes[a.URL]})
		a.Status = site.Status
		share := ""
		if site.Bad < site.Total {
			share = fmt.Sprintf(" (%d of %d probes failed)", site.Bad, site.Total)
		}
		switch {
		case site.State == outcome.Failed:
			failures = append(failures, a.Comparison()+share)
			total.Broken = append(total.Broken, a)
		case site.State == outcome.Progressing:
			total.Open = append(total.Open, domains[i])
			if site.Bad > 1 && outcome.IsBroken(site.Status) {
				waits = append(waits, a.String())
			}
		case site.Total == 0, baseline == outcome.NotProbed && outcome.IsBroken(site.Status):
			total.Unchecked = true
			total.Warnings = append(total.Warnings, a.URL+" went unchecked: no node could probe it before and after")
		case outcome.Worse(baseline, site.Status):
			total.Warnings = append(total.Warnings, a.Comparison()+share)
		case outcome.IsDown(site.Status):
			total.Warnings = append(total.Warnings, a.String()+", and showed no page before either")
		}
	}
	if len(failures) > 0 {
		total.State, total.Open = cluster.ReleaseFailed, nil
		total.Reason = brokenDomain + strings.Join(failures, "; ")
	} else if len(total.Open) > 0 {
		total.State, total.Reason = cluster.ReleaseRollingOut, strings.Join(waits, ", ")
	}
	return total
}
