package agent

import (
	"math"
	"time"

	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// requestReporter turns the HTTP request counters of the node's reverse proxy into reports for the leader.
type requestReporter struct {
	proxy *proxyhost.Host // may be nil
	// taken is when the counts were last taken, zero if they cover an unknown time.
	taken time.Time
}

// report returns the requests since the last call, encoded. It returns nil if no proxy runs, and after a pause.
func (r *requestReporter) report() []byte {
	if r.proxy == nil || r.proxy.Status().PID == 0 {
		r.pause()
		return nil
	}
	since := r.taken
	r.taken = time.Now()
	counts := r.proxy.TakeCounts()
	if since.IsZero() {
		return nil
	}
	bounded := func(n uint64) uint32 { return uint32(min(n, math.MaxUint32)) }
	report := usage.ProxyReport{Span: r.taken.Sub(since)}
	for _, c := range counts {
		if c.TaskID != "" {
			c.ServiceID = "" // the leader knows it
		}
		report.Counts = append(report.Counts, usage.Counts{
			TaskID: c.TaskID, ServiceID: c.ServiceID, Requests: bounded(c.Requests), Errors: bounded(c.Errors),
			Open: bounded(uint64(max(c.Open, 0))), Time: c.Time, Longest: c.Longest, Responded: c.Responded, Hung: c.Hung,
		})
	}
	return report.Encode()
}

// pause is called while nobody takes reports. What is counted meanwhile says nothing about the present.
func (r *requestReporter) pause() { r.taken = time.Time{} }
