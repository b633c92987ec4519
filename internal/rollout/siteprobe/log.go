package siteprobe

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// Log keeps the probes of releases in memory. The zero value is ready, and it is safe for concurrent use.
type Log struct {
	mu       sync.Mutex
	releases map[string]entry // by release ID
}

type entry struct {
	probes map[string][]outcome.Probe // by URL; immutable
	used   time.Time
}

// Advance sets the stack's probes, and sends those that its outcome needs now. It returns as soon as one finds a site
// broken, so the caller's polling sets the pace of requests that fail.
func (l *Log) Advance(ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, stack *releases.Stack) {
	id := stack.NewestID()
	stack.Probes = l.load(id)
	for passing := true; passing; {
		result := stack.Outcome(false)
		if result.ServiceID != "" {
			stack.Probes = nil // the site gets its time once the services are ready
		}
		if len(result.Open) == 0 {
			break
		}
		statuses, _ := Send(ctx, dial, snap, domain.Probe{Domains: result.Open, Limit: tasktime.StallTimeout / 2})
		if ctx.Err() != nil {
			return
		}
		probes := make(map[string][]outcome.Probe)
		maps.Copy(probes, stack.Probes)
		for i, d := range result.Open {
			probes[d.URL()] = append(slices.Clip(probes[d.URL()]), outcome.Probe{Time: time.Now(), Status: statuses[i]})
			passing = passing && !outcome.IsDown(statuses[i]) && !outcome.Worse(stack.Expected(d), statuses[i])
		}
		stack.Probes = probes
	}
	l.store(id, stack.Probes)
}

// load returns the probes of a release, and forgets those that nobody polls. They would be out of date if this manager
// became the leader again.
func (l *Log) load(id string) map[string][]outcome.Probe {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.releases, func(_ string, e entry) bool { return time.Since(e.used) > tasktime.SlowStart })
	return l.releases[id].probes
}

func (l *Log) store(id string, probes map[string][]outcome.Probe) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.releases == nil {
		l.releases = make(map[string]entry)
	}
	l.releases[id] = entry{probes, time.Now()}
}
