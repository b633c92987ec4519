package agent

import (
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// failureMemory is how long a service must not fail before its next failure counts as new.
const failureMemory = 10 * time.Minute

// failureLog logs failed tasks. A service that keeps failing in the same way is logged now and then, with a count. The
// zero value is ready for concurrent use.
type failureLog struct {
	mu       sync.Mutex
	services map[string]*serviceFailures // guarded by mu; by id
}

type serviceFailures struct {
	pacing.Failure
	count int
	last  time.Time
}

func (l *failureLog) add(log *slog.Logger, serviceID string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.services == nil {
		l.services = map[string]*serviceFailures{}
	}
	maps.DeleteFunc(l.services, func(_ string, f *serviceFailures) bool { return now.Sub(f.last) > failureMemory })
	f := l.services[serviceID]
	if f == nil {
		f = &serviceFailures{}
		l.services[serviceID] = f
	}
	f.count, f.last = f.count+1, now
	if due, lasting := f.Failed(now, err.Error()); due {
		log.Info("task failed", "err", err, "failures", f.count, "since", lasting.Round(time.Second),
			"effect", "the service's restart policy decides whether the task is replaced",
			"todo", "if this repeats, see 'miniswarm service ps' and 'miniswarm service logs' on a manager")
	}
}
