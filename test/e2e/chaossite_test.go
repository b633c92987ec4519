package e2e

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"
)

// slowStart is how long the site needs to start in a step with an interruption. Most interruptions end before a
// replacement is ready, and the longest ones after. In other steps, the delay would only make releases longer.
const slowStart = 12 * time.Second

// siteReplica is one process of 'witness site'.
type siteReplica struct{ slot, host, task string }

type siteStage string

const (
	siteReady    siteStage = "ready"    // it is about to pass its first health check
	siteServing  siteStage = "serving"  // it has got a visitor, so miniswarm knows that it is ready
	siteStopping siteStage = "stopping" // it has got SIGTERM
	siteExited   siteStage = "exited"
)

type siteReport struct {
	replica *siteReplica
	stage   siteStage
}

// siteMonitor collects the reports of the site's replicas through a Unix socket, which works in a partition too. A
// replica waits until its report is recorded, so a cause precedes its effect on a machine of any speed.
type siteMonitor struct {
	logf func(format string, args ...any)

	mu        sync.Mutex
	startTime time.Duration
	reports   []siteReport
}

func startSiteMonitor(t *testing.T, dir string, logf func(string, ...any)) *siteMonitor {
	listener, err := net.Listen("unix", filepath.Join(dir, "site"))
	if err != nil {
		t.Fatal(err)
	}
	m := &siteMonitor{logf: logf}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { conn.Close() })
			running.Go(func() { m.follow(conn) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return m
}

func (m *siteMonitor) follow(conn net.Conn) {
	defer conn.Close()
	r := &siteReplica{}
	if _, err := fmt.Fscanln(conn, &r.slot, &r.host, &r.task); err != nil {
		return // it was killed before it could write
	}
	defer m.record(r, siteExited)
	m.mu.Lock()
	startTime := m.startTime
	m.mu.Unlock()
	m.logf("%s: starting, which takes %s", r, startTime)
	fmt.Fprintln(conn, int64(startTime))
	for {
		var stage siteStage
		if _, err := fmt.Fscanln(conn, &stage); err != nil {
			return
		}
		m.record(r, stage)
		_, _ = conn.Write([]byte{0}) // it may have been killed
	}
}

func (r *siteReplica) String() string { return fmt.Sprintf("site.%s.%s on %s", r.slot, r.task, r.host) }

func (m *siteMonitor) record(r *siteReplica, stage siteStage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reports = append(m.reports, siteReport{r, stage})
	m.logf("%s: %s", r, stage)
}

func (m *siteMonitor) beginStep(step chaosStep) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.startTime = 0
	if step.has("freeze", "cut", "partition", "kill-daemon") {
		m.startTime = slowStart
	}
}

// takeReports returns all reports, and keeps those of the replicas that continue into the next step.
func (m *siteMonitor) takeReports() []siteReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := slices.Clone(m.reports)
	m.reports = slices.DeleteFunc(m.reports, func(r siteReport) bool {
		return slices.Contains(all, siteReport{r.replica, siteStopping}) ||
			slices.Contains(all, siteReport{r.replica, siteExited})
	})
	return all
}
