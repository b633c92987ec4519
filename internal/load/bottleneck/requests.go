package bottleneck

import (
	"fmt"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file has the rules of bottleneck diagnosis for a service with a domain. They use the reverse proxies' request
// metrics, because its connections mostly belong to the proxies' connection pools, and say nothing about its clients.

const (
	// slowFrom is the time in seconds from which requests count as waiting.
	slowFrom = 0.25
	// failingFrom is the share of failed requests from which a service does not keep up.
	failingFrom = 0.1
)

func (f *metrics) proxied() bool { return f.total.Requests.Or(0)+f.total.OpenRequests.Or(0) > 0 }

// requestsWait finds requests that are slow although no limit of the replicas is met.
func (f *metrics) requestsWait() (usage.Verdict, bool) {
	// Open requests include streams, which have their response. Little's law tells how many wait for theirs, and the
	// kernel also knows those that have not ended yet.
	open, ended := f.total.OpenRequests.Or(0), f.total.Requests.Or(0)
	byTime, unanswered := ended*f.total.RequestMillis.Or(0)/1000, f.total.Unanswered.Or(0)
	// Requests that end together after a long wait bring more time than the window has, so only the open ones count.
	work := max(min(byTime, open), unanswered)
	use := f.use()
	_, quiet := f.where(replica.quiet)
	switch slow := max(byTime, unanswered) >= slowFrom*ended; {
	case slow && quiet && work >= 3:
		return usage.Verdict{
			Code: Waiting, Futile: true, Advice: lookElsewhere,
			Text: fmt.Sprintf("%s, but work is queuing up: %.0f requests await a response", use, work),
		}, true
	case slow && work >= 3*float64(len(f.replicas)):
		return unknown(fmt.Sprintf("%s, and %.0f requests await a response", use, work), tryReplicas), true
	case ended == 0 && open >= 3:
		return unknown(fmt.Sprintf("%s, and none of %.0f open requests has completed", use, open),
			"unless they are streams or WebSockets, the service is hanging"), true
	}
	return usage.Verdict{}, false
}

func (f *metrics) requestsFail() (usage.Verdict, bool) {
	// A few errors of a quiet service do not count as failing, unless little else happens.
	share := f.total.Errors.Per(f.total.Requests).Or(0)
	if share < failingFrom || share < 0.5 && f.total.Errors.Or(0) < 0.5 {
		return usage.Verdict{}, false
	}
	return unknown("requests are failing, but no resource limit is reached",
		"'miniswarm service logs' or 'miniswarm domain ls' may show why"), true
}

// withRequests adds the request metrics as evidence.
func (f *metrics) withRequests(v usage.Verdict) usage.Verdict {
	requests := f.total.Requests.Or(0)
	if requests == 0 {
		return v
	}
	v.Text += fmt.Sprintf(" (%s requests/s, mean latency %s ms", digits(requests), digits(f.total.RequestMillis.Or(0)))
	if share := f.total.Errors.Or(0) / requests; share > 0 {
		v.Text += ", " + digits(max(0.1, 100*share)) + "% errors"
	}
	v.Text += ")"
	return v
}

// digits gives a small number a decimal.
func digits(x float64) string {
	if x < 9.95 {
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.0f", x)
}
