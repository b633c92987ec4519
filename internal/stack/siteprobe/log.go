package siteprobe

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/domaincheck"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// This file drives a domain check, which probes a stack's domains (sites) after a change to see whether it has broken
// them. Each poll sends more probes to the open domains, those without a decision yet. After a failure, broken domains
// are probed less often, to notice a recovery.

const (
	// recheckInterval is the time between two probes of a site that has failed its check.
	recheckInterval = 10 * time.Second
	// recoveryProbes is how many probes in a row such a site must pass. It gets so many tries that fewer would be luck.
	recoveryProbes = 16
	// burstTime is how long one call begins further probes. Its caller may be an API request with a timeout.
	burstTime = time.Second
	// maxIdle is how long probes are kept that nobody polls. They are out of date if this manager leads again.
	maxIdle = time.Minute
)

// Log keeps the probe results of domain checks in memory. The zero value is ready, and it is safe for concurrent use.
type Log struct {
	mu     sync.Mutex
	checks map[string]entry
}

type entry struct {
	probes       domaincheck.Probes // immutable
	used, probed time.Time
	// recovered counts the good probes in a row after a failure.
	recovered int
}

// Evaluate returns the state of a check with these probes.
type Evaluate func(domaincheck.Probes) api.ReleaseOutcome

// Advance sends the probes that a check needs now, and returns its state. It returns as soon as a probe finds a site
// broken, so the caller's polling sets the pace of requests that fail. A failed check begins anew once its sites work.
func (l *Log) Advance(
	ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, id string, evaluate Evaluate,
) api.ReleaseOutcome {
	e, began := l.load(id), time.Now()
	result := evaluate(e.probes)
	if result.ServiceID != "" {
		e = entry{} // the site gets its time once the services are ready
	}
	if result.Unchecked && len(result.Open) == 0 && time.Since(e.probed) >= recheckInterval {
		e, result = entry{}, evaluate(nil) // a failed change waits for a real result
	}
	if len(result.Broken) > 0 && (e.recovered > 0 || time.Since(e.probed) >= recheckInterval) {
		_, passed := probeOpen(ctx, dial, snap, result.Open, nil)
		e.probed = time.Now()
		e.recovered++
		if !passed {
			e.recovered = 0
		} else if e.recovered >= recoveryProbes {
			e, result = entry{}, evaluate(nil)
		}
	}
	for passed := true; passed && len(result.Broken) == 0 && len(result.Open) > 0; {
		e.probes, passed = probeOpen(ctx, dial, snap, result.Open, e.probes)
		if ctx.Err() != nil {
			return result
		}
		e.probed, result = time.Now(), evaluate(e.probes)
		if time.Since(began) >= burstTime {
			break
		}
	}
	l.store(id, e)
	return result
}

// probeOpen returns the earlier probes with one more for each domain, and whether all of those have passed.
func probeOpen(
	ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, open []api.OpenDomain, earlier domaincheck.Probes,
) (probes domaincheck.Probes, passed bool) {
	request := domain.Probe{Limit: outcome.ProbeTimeout}
	for _, d := range open {
		request.Domains = append(request.Domains, d.Domain)
	}
	statuses, _ := Send(ctx, dial, snap, request) // they show an error too
	probes, passed = make(domaincheck.Probes), true
	maps.Copy(probes, earlier)
	for i, d := range open {
		probes[d.URL()] = append(slices.Clip(probes[d.URL()]), outcome.Probe{Time: time.Now(), Status: statuses[i]})
		passed = passed && !outcome.IsDown(statuses[i]) && !outcome.Worse(d.Expected, statuses[i])
	}
	return probes, passed
}

func (l *Log) load(id string) entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.checks, func(_ string, e entry) bool { return time.Since(e.used) > maxIdle })
	return l.checks[id]
}

func (l *Log) store(id string, e entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.checks == nil {
		l.checks = make(map[string]entry)
	}
	e.used = time.Now()
	l.checks[id] = e
}
