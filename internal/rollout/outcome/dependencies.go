package outcome

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// A replica may crash only because a service that it needs, such as a database, is still starting. This file finds the
// periods in which other services of the stack were starting, so that such crashes do not fail a rollout.

const (
	// initializationTime is how long a new database may run before it listens on a port that its image exposes.
	initializationTime = time.Minute
	// uncheckedStartTime is how long a service in depends_on is assumed to start if its node has nothing to check.
	uncheckedStartTime = 30 * time.Second
	// longestStart limits pulls and migrations, which have no timeout.
	longestStart = time.Hour
	// connectTimeout is how long a client may take to notice that its dependency was missing, or has come back.
	connectTimeout = 30 * time.Second
)

// Start is the period in which a task of a dependency was starting or migrating.
type Start struct{ From, Until time.Time }

// Starts are the periods in which a service may have missed a dependency.
type Starts []Start

// Explain reports whether a missing dependency may be why a task that began at one time was failing at another.
func (starts Starts) Explain(began, failed time.Time) bool {
	return slices.ContainsFunc(starts, func(s Start) bool {
		return !began.After(s.Until) && !failed.Before(s.From) && failed.Sub(s.Until) <= connectTimeout
	})
}

// DependenciesStarted returns until when another service of the stack that svc may need was starting, being replaced or
// migrating: now if one still is, and zero if there is none.
func DependenciesStarted(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) (until time.Time) {
	for _, s := range DependencyStarts(snap, svc, now) {
		until = later(until, s.Until)
	}
	return until
}

// DependencyStarts returns when the services that svc may need were starting. Compose files rarely declare every
// dependency, so these are all services of the stack, except those that depend on svc.
//
// A task that has failed does not count, and its restart only if an earlier start explains the failure. So services
// may come up one after the other, but broken ones cannot excuse each other.
func DependencyStarts(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) (starts Starts) {
	stack := svc.Spec.Labels[cluster.LabelStack]
	if stack == "" {
		return nil
	}
	servers, clients := relatives(NewestRelease(snap, stack).DependsOn, svc.Spec.Name)
	var tasks []*cluster.Task
	declared := make(map[string]bool) // by service ID
	for peer := range snap.Services() {
		isPeer := peer.ID != svc.ID && peer.Spec.Labels[cluster.LabelStack] == stack
		if isPeer && peer.Spec.Labels[cluster.LabelSchedule] == "" && !clients[peer.Spec.Name] {
			tasks, declared[peer.ID] = slices.AppendSeq(tasks, snap.TasksOfService(peer.ID)), servers[peer.Spec.Name]
		}
	}
	slices.SortStableFunc(tasks, func(a, b *cluster.Task) int { return a.CreatedAt.Compare(b.CreatedAt) })
	for _, t := range tasks {
		old := snap.Task(t.Replaces)
		followsExit := !t.StartAfter.IsZero() && (old == nil || EndedEarly(old.Task) && !interrupted(old))
		if followsExit && !starts.Explain(dueAt(cmp.Or(old, t)), t.CreatedAt) {
			continue
		}
		if until := startEnd(snap, t, declared[t.ServiceID], now); !until.IsZero() {
			until = slices.MinFunc([]time.Time{until, t.CreatedAt.Add(longestStart), now}, time.Time.Compare)
			starts = append(starts, Start{t.CreatedAt, until})
		}
	}
	return starts
}

// startEnd returns until when a task counts as starting, which may be in the future. It is zero for a broken task.
func startEnd(snap *cluster.Snapshot, t *cluster.Task, declared bool, now time.Time) time.Time {
	svc, state, cause := snap.Service(t.ServiceID), t.Status.State, statuscode.CauseOf(t)
	reported := wallclock.Past(t.ReportedAt(), now)
	failedCheck := cause == cluster.CauseBadResponse || cause == cluster.CauseReadyTimeout
	isStuck := state == swarm.TaskStatePending && t.Status.Err != "" && cause != cluster.CauseVolumeMoving ||
		state == swarm.TaskStateReady && IsPaused(svc.UpdateStatus) || t.StartAfter.Sub(t.CreatedAt) >= periodicDelay
	switch {
	case Migrating(snap, svc, t, now):
		return now
	case state == swarm.TaskStateComplete && !EndedEarly(t.Task):
		return reported
	case cause == cluster.CausePullFailed && t.StartAfter.IsZero(): // the next attempt continues this start
		return reported
	case !t.Wanted(), cluster.Terminal(state), failedCheck, isStuck:
		return time.Time{}
	case state == swarm.TaskStatePreparing:
		return now
	case state != swarm.TaskStateRunning:
		return reported.Add(StartTimeout(svc))
	case cause == cluster.CauseNotListening:
		return reported.Add(initializationTime)
	case declared && !passedCheck(t):
		return reported.Add(uncheckedStartTime)
	}
	return reported
}

// StartTimeout returns the service's ready timeout, or the default if that is off.
func StartTimeout(svc *cluster.Service) time.Duration {
	return cmp.Or(settings.ReadyTimeoutOf(svc.Spec.Labels), cluster.DefaultReadyTimeout)
}

// passedCheck reports whether a task runs because its node has seen it work.
func passedCheck(t *cluster.Task) bool {
	cause := statuscode.CauseOf(t)
	return t.Running() && (cause == cluster.CauseChecked || cause == cluster.CauseListening || HasHealthCheck(&t.Spec))
}

// relatives returns the names of the services that one depends on, and of those that depend on it, also indirectly.
func relatives(order []cluster.Dependency, name string) (servers, clients map[string]bool) {
	servers, clients = map[string]bool{name: true}, map[string]bool{name: true}
	for known := 0; known < len(servers)+len(clients); {
		known = len(servers) + len(clients)
		for _, d := range order {
			if servers[d.Service] {
				servers[d.On] = true
			}
			if clients[d.On] {
				clients[d.Service] = true
			}
		}
	}
	return servers, clients
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
