package agent

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/wakeup"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// sourcePeriod is how soon the leader learns that a path has appeared or gone.
const sourcePeriod = 2 * time.Second

// sourceWatcher reports the sources of bind mounts that this node lacks.
type sourceWatcher struct {
	due chan struct{}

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
	wakeup.Send(w.due)
}

func (w *sourceWatcher) state() (paths []string, report string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Concat(w.needed, w.planned), w.report
}

// run calls changed after each change of the report, until ctx ends.
func (w *sourceWatcher) run(ctx context.Context, changed func()) error {
	for {
		paths, last := w.state()
		found := make(chan string, 1)
		// A network file system that hangs must not keep the daemon from stopping.
		go func() { found <- bindsource.Report(slices.DeleteFunc(paths, mayExist)...) }()
		select {
		case <-ctx.Done():
		case report := <-found:
			if report != last {
				w.mu.Lock()
				w.report = report
				w.mu.Unlock()
				changed()
			}
		}
		var again <-chan time.Time
		if len(paths) > 0 {
			again = time.After(sourcePeriod)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-w.due:
		case <-again:
		}
	}
}

// checkPlannedPaths is missingPaths for the paths that services are about to mount.
func (a *Agent) checkPlannedPaths(ctx context.Context, paths []string) []string {
	missing := a.missingPaths(ctx, paths)
	a.sources.watch(&a.sources.planned, missing)
	return missing
}
