package agent

import (
	"context"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/metrics/meter"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// Meter measures the CPU and memory usage of the node and its containers; *meter.Meter implements it.
type Meter interface {
	Sample([]meter.Container) usage.Report
	Release()
}

// reportUsage sends samples to leaders that ask for them, until ctx ends. It is no part of a session, so that a
// kernel that is slow to respond holds up nothing else.
func (a *Agent) reportUsage(ctx context.Context) error {
	m := a.cfg.Meter
	if m == nil {
		return nil
	}
	defer m.Release()
	requests := requestReporter{proxy: a.cfg.Proxy}
	for {
		a.mu.Lock()
		s := a.session
		a.mu.Unlock()
		period := time.Duration(a.usagePeriod.Load()) // after the session, so that it is not from an earlier leader
		if s == nil || period <= 0 {
			m.Release()
			requests.pause()
		} else {
			report := m.Sample(a.worker.containersToSample())
			use := protocol.Usage{Samples: report.Encode(), Requests: requests.report()}
			_ = s.send(protocol.FromAgent{Usage: &use}) // the session notices too
		}
		// After a delay the next sample does not catch up: over a short time, rates mean little.
		period = max(period, time.Second)
		if !retry.Sleep(ctx, max(pacing.UntilBeat(period), period/2)) {
			return context.Cause(ctx)
		}
	}
}

// containersToSample returns the containers of the tasks that run or are starting. The memory of a starting one would
// otherwise count twice for the scheduler: as used, and as needed.
func (w *worker) containersToSample() (running []meter.Container) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, r := range w.tasks {
		_, st := r.current()
		if r.ctl == nil || !isStartingOrRunning(st.State) {
			continue
		}
		if c, _ := r.ctl.Status(); c.PID > 0 && c.ContainerID != "" {
			running = append(running, meter.Container{TaskID: id, ID: c.ContainerID, PID: c.PID})
		}
	}
	return running
}
