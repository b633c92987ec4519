// Package domaincheck implements domain checks: it decides whether a change has broken a domain of its stack. It does
// no I/O. A published HTTP port counts as a domain here ([readiness.Sites]).
//
// The status that a domain must match comes from its service's baseline, the record of how the last good version
// responded. Before a change, the leader probes again, and [Expect] excuses (does not blame the change for) the domains
// that are already broken. A release stores the result in itself, and any other update in its service. Once the
// replicas are ready, [Check.Evaluate] compares new probes with it.
package domaincheck

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Probes has the probes of a check by URL.
type Probes map[string][]outcome.Probe

// Check is the comparison of the domains of some services.
type Check struct {
	Snapshot *cluster.Snapshot
	Services []*cluster.Service
	// Expected is as in [cluster.DomainCheck].
	Expected map[string]int
	// Required has the URLs of the domains that must respond even if they never have.
	Required map[string]bool
}

// sites yields the domains to check. A service has none if its checks are off, or if it is to have no replica.
func (c Check) sites(yield func(*cluster.Service, cluster.Domain) bool) {
	for _, svc := range c.Services {
		if outcome.IsStopped(&svc.Spec) || settings.ReadyTimeoutOf(svc.Spec.Labels) == 0 {
			continue
		}
		for _, d := range readiness.Sites(&svc.Spec) {
			if !yield(svc, d) {
				return
			}
		}
	}
}

// Domains returns the domains to check, and their descriptions without a status.
func (c Check) Domains() (domains []cluster.Domain, responses []api.DomainResponse) {
	for svc, d := range c.sites {
		domains, responses = append(domains, d), append(responses, describe(svc, d, c.Expected[d.URL()]))
	}
	return domains, responses
}

func describe(svc *cluster.Service, d cluster.Domain, expected int) api.DomainResponse {
	return api.DomainResponse{
		URL: d.URL(), Service: svc.Spec.Name, Expected: outcome.AsHTTP(max(0, expected)),
		ReadyTimeout: settings.ReadyTimeoutOf(svc.Spec.Labels), IsPort: d.IsPort(),
		Restricted: cluster.HasRestrictedDomain(svc.Spec.Labels) && !d.IsPort(),
	}
}

// Expect returns the statuses that a change must match, given those before it. c.Expected has what earlier changes
// have yet to restore. A domain that is broken for any other reason is excused, unless its service is one of c.Services
// and runs a version that has never worked. If the change resumes a stopped service, that service may be the reason, so
// only the status of maintenance mode is excused.
func Expect(c Check, before map[string]int, resumes bool) map[string]int {
	expected := make(map[string]int)
	for svc, d := range c.sites {
		good := readiness.LastGoodStatus(c.Snapshot, svc, d)
		hasExcuse := before[d.URL()] != outcome.NotProbed && readiness.HasGoodVersion(c.Snapshot, svc)
		if resumes && before[d.URL()] != http.StatusServiceUnavailable {
			hasExcuse = false
		}
		if good != 0 && !hasExcuse {
			expected[d.URL()] = good
		}
	}
	maps.Copy(expected, c.Expected)
	for url, status := range before {
		if !outcome.Worse(expected[url], status) {
			expected[url] = status
		}
	}
	for _, svc := range c.Services {
		if settings.ReadyTimeoutOf(svc.Spec.Labels) > 0 {
			continue
		}
		for _, d := range readiness.Sites(&svc.Spec) {
			if readiness.LastGoodStatus(c.Snapshot, svc, d) != 0 { // the baseline has yet to follow the accepted version
				expected[d.URL()] = outcome.NoResponse
			}
		}
	}
	if len(expected) == 0 {
		return nil
	}
	return expected
}

// ExpectRestored returns the statuses that a rollback of svc to a spec must match, given those for any other change. A
// version need not have a page that only a later one added. A server error is in no baseline, so it still counts.
func ExpectRestored(
	snap *cluster.Snapshot, svc *cluster.Service, to *swarm.ServiceSpec, expected map[string]int,
) map[string]int {
	digest := readiness.Digest(&to.TaskTemplate)
	if expected == nil || digest == readiness.Digest(&svc.Spec.TaskTemplate) {
		return expected
	}
	expected = maps.Clone(expected)
	own, served := readiness.OfVersion(snap, svc.ID, digest), domain.Of(to)
	for _, d := range served {
		before, known := expected[d.URL()]
		if !known { // the rollback renames it
			before = readiness.LastGoodStatus(snap, &cluster.Service{Service: swarm.Service{ID: svc.ID, Spec: *to}}, d)
		}
		if status := own.Status(d, served); status != 0 && outcome.Worse(before, status) {
			expected[d.URL()] = status
		}
	}
	return expected
}

// expectedOf returns the status that a domain must match. One that was renamed or scaled to 0 could not be probed
// before the change, and shares the excuse of any other domain. A port may always fail, so it excuses nothing.
func (c Check) expectedOf(svc *cluster.Service, d cluster.Domain) (status int, known bool) {
	if status, known = c.Expected[d.URL()]; known {
		return status, true
	}
	for url, other := range c.Expected {
		if outcome.IsDown(other) && !NamesPort(url) {
			return 0, false
		}
	}
	status = readiness.LastGoodStatus(c.Snapshot, svc, d)
	return status, status != 0
}

// Evaluate returns the state of the check.
func (c Check) Evaluate(probes Probes) api.ReleaseOutcome {
	total := api.ReleaseOutcome{State: cluster.ReleaseSucceeded}
	var failures, waits []string
	var broken []api.OpenDomain
	for svc, d := range c.sites {
		expected, known := c.expectedOf(svc, d)
		if d.IsPort() && !outcome.HasResponded(expected) { // it is new, unused, or speaks another protocol
			continue
		}
		isRequired := c.Required[d.URL()] && outcome.IsDown(expected) // an earlier failure is no excuse
		if isRequired {
			expected, known = outcome.NoResponse, false
		}
		a := describe(svc, d, expected)
		probed := outcome.Site{
			Baseline: expected, New: !known, Required: isRequired, Timeout: a.ReadyTimeout, Probes: probes[a.URL],
		}
		site := outcome.EvaluateSite(probed)
		a = WithStatus(a, site.Status)
		isRejected := site.Status == http.StatusBadRequest // unlike 404, it is rarely meant for visitors
		if site.State == outcome.Succeeded && site.Total > 0 && (outcome.IsDown(site.Status) || isRejected) {
			total.Failing = append(total.Failing, a)
		}
		share := ""
		if site.Bad < site.Total {
			share = fmt.Sprintf(" (%d of %d probes failed)", site.Bad, site.Total)
		}
		switch {
		case site.State == outcome.Failed:
			failures = append(failures, a.Comparison()+share)
			total.Broken, broken = append(total.Broken, a), append(broken, api.OpenDomain{Domain: d, Expected: expected})
		case site.State == outcome.Progressing:
			total.Open = append(total.Open, api.OpenDomain{Domain: d, Expected: expected})
			if site.Bad > 1 && outcome.IsBroken(site.Status) {
				waits = append(waits, a.String())
				total.Deadline = slices.MaxFunc([]time.Time{total.Deadline, probed.Deadline()}, time.Time.Compare)
			}
		case site.Total == 0, expected == outcome.NotProbed && outcome.IsBroken(site.Status):
			total.Unchecked = true
			total.Warnings = append(total.Warnings, a.URL+" went unchecked: no node could probe it before and after")
		case outcome.Worse(expected, site.Status):
			total.Warnings = append(total.Warnings, a.Comparison()+share)
		case outcome.IsDown(site.Status) && d.IsPort():
			total.Warnings = append(total.Warnings, a.String()+", and showed no page before either; "+
				"if that is intended, set the port's app_protocol to tcp")
		case outcome.IsDown(site.Status):
			total.Warnings = append(total.Warnings, a.String()+", and showed no page before either")
		}
	}
	if len(failures) > 0 {
		total.State, total.Reason, total.Open = cluster.ReleaseFailed, strings.Join(failures, "; "), broken
	} else if len(total.Open) > 0 {
		total.State, total.Reason = cluster.ReleaseRollingOut, strings.Join(waits, ", ")
	}
	return total
}

// NamesPort reports whether a URL, or the reason of a failure, which begins with one, is that of a published port.
func NamesPort(text string) bool { return strings.HasPrefix(text, cluster.PortScheme) }

// WithStatus returns the description of a domain with the status of a probe.
func WithStatus(a api.DomainResponse, status int) api.DomainResponse {
	a.Status, a.Result = outcome.AsHTTP(status), outcome.Describe(status)
	return a
}
