package outcome

import (
	"time"

	"github.com/miniswarm/miniswarm/internal/base/tasktime"
)

// A status is an HTTP status or one of these.
const (
	NoResponse = 0
	// NotProbed means that no node could send the request.
	NotProbed = -1
)

// A pure package does not import net/http.
const (
	statusBadRequest          = 400
	statusUnauthorized        = 401
	statusTooManyRequests     = 429
	statusInternalServerError = 500
	statusBadGateway          = 502
	statusGatewayTimeout      = 504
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
	// Timeout is how long it may be unavailable.
	Timeout time.Duration
	// Probes are ordered by time.
	Probes []Probe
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
	result := SiteResult{State: Progressing, Status: NotProbed}
	var passed []Probe  // in a row
	var heard time.Time // when a probe was last sent, or first tried
	needed := passingProbes
	for i, p := range s.Probes {
		if i == 0 || p.Status != NotProbed {
			heard = p.Time
		}
		var decided bool
		switch {
		case p.Status == NotProbed:
			decided = p.Time.Sub(heard) >= min(s.Timeout, tasktime.StallTimeout)
		case Worse(s.Baseline, p.Status), s.New && IsDown(p.Status):
			result.Status = p.Status
			result.Total++
			result.Bad++
			// Otherwise a site that fails most requests would have a lucky run in the end.
			needed = min(needed+len(passed), 2*passingProbes)
			passed = nil
			decided = result.Total >= minProbes && p.Time.Sub(s.Probes[0].Time) >= s.grace(p.Status)
		default:
			result.Status = p.Status
			result.Total++
			passed = append(passed, p)
			// A slow page needs fewer probes, because the deployment waits for them.
			slow := len(passed) >= minProbes && p.Time.Sub(passed[0].Time) >= tasktime.DefaultMonitor
			decided = len(passed) >= needed || slow || IsDown(s.Baseline)
		}
		if decided {
			result.State = Succeeded
			if len(passed) == 0 && !s.New && 2*result.Bad > result.Total {
				result.State = Failed
			}
			break
		}
	}
	return result
}

// grace returns how long a site may have a status that is worse than its baseline.
func (s Site) grace(status int) time.Duration {
	switch {
	case s.New: // a new site often listens before its database is initialized
		return min(s.Timeout, tasktime.StallTimeout)
	case status == NoResponse, status >= statusBadGateway && status <= statusGatewayTimeout:
		return s.Timeout // a proxy says that while the program behind it starts
	}
	return min(s.Timeout, tasktime.ErrorGrace)
}

// Worse reports whether visitors lose something if a domain's status changes. A login or an API has no page to lose.
func Worse(before, now int) bool {
	return !IsDown(before) && (IsDown(now) || before < statusBadRequest && IsBroken(now))
}

// IsBroken reports whether a visitor would call a response broken. A login prompt or a rate limit is not.
func IsBroken(status int) bool {
	return IsDown(status) ||
		status >= statusBadRequest && status != statusUnauthorized && status != statusTooManyRequests
}

// IsDown reports whether a response is missing or blames the server.
func IsDown(status int) bool { return status <= NoResponse || status >= statusInternalServerError }
