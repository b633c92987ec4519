// Package timedcheck runs doctor's checks within time limits, and reports those that ran out of time.
package timedcheck

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// Each limit leaves the one before it time to report what it has.
const (
	// ResponseLimit is how long a running engine or daemon has for a simple request.
	ResponseLimit = 20 * time.Second
	// NodeLimit is for all checks of a node. On an overloaded machine, each iptables command takes seconds.
	NodeLimit = 90 * time.Second
	// ReportLimit is how long others wait for a node's findings.
	ReportLimit = NodeLimit + 10*time.Second
	// ClusterLimit is how long the leader waits for all nodes.
	ClusterLimit = ReportLimit + 20*time.Second
	// CommandLimit is how long the CLI waits for the leader.
	CommandLimit = ClusterLimit + 20*time.Second
)

// Hint is the advice after a timeout.
const Hint = "Look for high CPU, memory or disk load on that machine ('top', 'dmesg'), " +
	"then run 'miniswarm doctor' again."

// TimedOut returns the finding of a check without a result. It is a warning: nothing is known to have failed, or to
// work.
func TimedOut(check, says string, args ...any) problems.Finding {
	f := problems.Warn(check, Hint, says, args...)
	f.TimedOut = true
	return f
}

// Load describes this machine's load, for the end of a message. It returns "" if the load is unknown.
func Load() string {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return ""
	}
	average, _, _ := strings.Cut(string(text), " ")
	return fmt.Sprintf(" (load average: %s, CPUs: %d)", average, runtime.NumCPU())
}

// Check is a check of this machine that may take long.
type Check struct {
	Name string
	Run  func(context.Context) []problems.Finding
}

// Start runs checks in order, in the background. wait must be called once. It returns their findings, at the latest
// when ctx or the limit ends, with a [TimedOut] finding for each unfinished check. A check that is stuck in a system
// call is left to end by itself.
func Start(ctx context.Context, limit time.Duration, checks ...Check) (wait func() []problems.Finding) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	results := make(chan []problems.Finding, len(checks))
	go func() {
		defer cancel()
		for _, c := range checks {
			found := c.Run(ctx)
			if ctx.Err() != nil { // an interrupted check may blame what it was checking
				return
			}
			results <- found
		}
	}()
	return func() (all []problems.Finding) {
		<-ctx.Done()
		finished := len(results)
		for range finished {
			all = append(all, <-results...)
		}
		for _, c := range checks[finished:] {
			all = append(all, TimedOut(c.Name, "the %s check timed out%s", c.Name, Load()))
		}
		return all
	}
}
