package outcome

import (
	"cmp"
	"time"
)

// This file evaluates the probes of one domain in a domain check, which tests whether a deployment has broken a site. A
// probe is bad if its status is worse than the baseline, the status with the last good release (status.go).

const (
	// ProbeTimeout limits one request. It must fit into the API request of a command that waits.
	ProbeTimeout = 15 * time.Second
	// SlowestPage limits a request to the last good version. A fix waits that long if it hangs.
	SlowestPage = 10 * time.Second
	// BadResponseTimeout is how long a site may hang, and how long a starting replica may also return errors.
	BadResponseTimeout = 40 * time.Second
	// siteErrorTimeout is how long a site whose replicas are ready may return errors. Visitors get them meanwhile.
	siteErrorTimeout = 10 * time.Second
	// newSiteTimeout is how long a new site may be down, or return errors if it is required.
	newSiteTimeout = 30 * time.Second
	// unprobedTimeout is how long the check waits for a node that can probe.
	unprobedTimeout = 30 * time.Second
	// slowSiteTime is how long a slow site must pass probes. It needs fewer, because the deployment waits for them.
	slowSiteTime = 5 * time.Second
)

const (
	// passingProbes is how many probes in a row show that a site works. Relapses raise it up to twice that.
	passingProbes = 6
	// minProbes is how many probes any other decision needs.
	minProbes = 3
)

// Probe is the result of one request for a domain.
type Probe struct {
	Time   time.Time
	Status int
}

// Site is a domain of a release whose services are ready.
type Site struct {
	// Baseline is the status with the last good release. A New domain has none.
	Baseline int
	New      bool
	// Required is set if a New domain must respond.
	Required bool
	// Timeout is how long it may be unavailable.
	Timeout time.Duration
	// Probes are ordered by time.
	Probes []Probe
}

// Deadline returns from when on a bad probe decides the result. The site must have a probe.
func (s Site) Deadline() time.Time {
	if s.New && !s.Required {
		return s.Probes[0].Time.Add(min(s.Timeout, newSiteTimeout))
	}
	return s.Probes[0].Time.Add(s.Timeout)
}

// SiteResult is the state of a [Site]. A site that was down before, or could not be probed, does not fail a release.
type SiteResult struct {
	State State
	// Status is that of the probe that decided, or of the latest one. Bad of Total probes until then were worse than the
	// baseline.
	Status, Bad, Total int
}

// EvaluateSite returns the state of a site. Further probes do not change a decision.
func EvaluateSite(s Site) SiteResult {
	run := siteRun{Site: s, result: SiteResult{State: Progressing, Status: NotProbed}, needed: passingProbes}
	for _, p := range s.Probes {
		if run.add(p) {
			run.result.State = Succeeded
			if (!s.New || s.Required) && len(run.passed) == 0 && run.isMostlyBad() {
				run.result.State = Failed
			}
			break
		}
	}
	return run.result
}

// siteRun sums up the probes of a site.
type siteRun struct {
	Site
	result SiteResult
	// passed has the latest good probes in a row, of which needed show that the site works.
	passed []Probe
	needed int
	// badInARow counts the latest bad probes.
	badInARow int
	// heard is when a probe was last sent. errorsSince is when the errors began that are no slow start.
	heard, errorsSince time.Time
}

// add reports whether a probe decides the result.
func (r *siteRun) add(p Probe) (decided bool) {
	began := r.Probes[0].Time
	if p.Status == NotProbed {
		return p.Time.Sub(cmp.Or(r.heard, began)) >= min(r.Timeout, unprobedTimeout)
	}
	r.heard, r.result.Status = p.Time, p.Status
	r.result.Total++
	if isBad := Worse(r.Baseline, p.Status) || r.New && IsDown(p.Status); !isBad {
		r.passed, r.badInARow = append(r.passed, p), 0
		isSlow := len(r.passed) >= minProbes && p.Time.Sub(r.passed[0].Time) >= slowSiteTime
		return len(r.passed) >= r.needed || isSlow || IsDown(r.Baseline)
	}
	r.result.Bad++
	r.badInARow++
	// Otherwise a site that fails most requests would have a lucky run in the end.
	r.needed, r.passed = min(r.needed+len(r.passed), 2*passingProbes), nil
	isStarting := MayBeStarting(p.Status) || r.New && p.Status == NoResponse // Java servers listen long before they serve
	if !isStarting {
		r.errorsSince = cmp.Or(r.errorsSince, p.Time)
	}
	switch age := p.Time.Sub(began); {
	case r.result.Total < minProbes:
		return false
	case !p.Time.Before(r.Deadline()):
		return true
	case r.New: // it often listens before its database is initialized
		return r.Required && !isStarting && p.Time.Sub(r.errorsSince) >= newSiteTimeout
	case MayBeStarting(p.Status): // but not if it mostly works, as with nginx's rate limit
		return age >= BadResponseTimeout && !r.isMostlyBad()
	case p.Status == NoResponse:
		return p.Time.Sub(r.errorsSince) >= BadResponseTimeout-ProbeTimeout // the first one has taken the rest
	}
	return p.Time.Sub(r.errorsSince) >= siteErrorTimeout
}

// isMostlyBad also counts a site that has stopped responding. Few requests fit into the time if each one hangs.
func (r *siteRun) isMostlyBad() bool {
	keepsHanging := r.result.Status == NoResponse && r.badInARow > 1
	return keepsHanging || 2*r.result.Bad > r.result.Total
}
