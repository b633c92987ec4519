package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// How soon the leader learns that a path or an external volume has appeared or gone. The latter takes a request to the
// engine.
const sourcePeriod, externalPeriod = 2 * time.Second, 10 * time.Second

// sourceWatcher reports which sources of bind mounts, or which external volumes, this node has.
type sourceWatcher struct {
	period time.Duration
	due    chan struct{}

	mu sync.Mutex
	// needed are the paths of the cluster's services. planned are those of the latest deployment's check, so that the
	// leader knows about a new path before it places the first task.
	needed, planned []string
	report          string
}

// watch replaces one of w's lists. Nil changes nothing.
func (w *sourceWatcher) watch(list *[]string, paths []string) {
	if paths == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	*list = paths
	pacing.Send(w.due)
}

func (w *sourceWatcher) state() (paths []string, report string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Concat(w.needed, w.planned), w.report
}

// run calls changed after each change of the report, until ctx ends.
func (w *sourceWatcher) run(ctx context.Context, exists func(string) bool, changed func()) error {
	checks := sourceChecks{}
	for {
		paths, last := w.state()
		if report := checks.report(ctx, paths, exists); report != last && ctx.Err() == nil {
			w.mu.Lock()
			w.report = report
			w.mu.Unlock()
			changed()
		}
		var again <-chan time.Time
		if len(paths) > 0 {
			again = time.After(w.period)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-w.due:
		case <-again:
		}
	}
}

// sourceChecks has the unfinished checks by path. Nothing can interrupt one that hangs on a network file system, so
// its path is unknown, and gets no other check, until it ends.
type sourceChecks map[string]chan bindsource.State

func (c sourceChecks) report(ctx context.Context, paths []string, exists func(string) bool) string {
	states := make(map[string]bindsource.State)
	for _, path := range paths {
		states[path] = bindsource.Unknown
		if hangs := c[path] != nil && len(c[path]) == 0; hangs {
			continue
		}
		found := make(chan bindsource.State, 1)
		go func() {
			if exists(path) {
				found <- bindsource.Present
			} else {
				found <- bindsource.Missing
			}
		}()
		select {
		case states[path] = <-found:
			delete(c, path)
		case <-time.After(sourcePeriod):
			c[path] = found
		case <-ctx.Done():
		}
	}
	return bindsource.Report(states)
}

// checkPlannedPaths is missingPaths for the paths that services are about to mount.
func (a *Agent) checkPlannedPaths(ctx context.Context, paths []string) []string {
	missing := a.missingPaths(ctx, paths)
	a.sources.watch(&a.sources.planned, missing)
	return missing
}
