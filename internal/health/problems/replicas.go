package problems

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// This file finds what is wrong with a single replica, such as a crash loop or a start that takes too long.

const (
	// settleTime is how long a replica may take to start or to open its ports, and must run after a crash loop.
	settleTime = 30 * time.Second
	// readinessWait is how long a replacement may say what it waits for.
	readinessWait = 90 * time.Second
)

// replica has the tasks of one slot, or of one node in a global service.
type replica struct {
	current *cluster.Task   // the wanted task that has come furthest; nil if there is none
	ended   []*cluster.Task // the tasks that ended by themselves
}

// replicasOf returns the replicas of a service, in a fixed order.
func replicasOf(snap *cluster.Snapshot, s *cluster.Service) (all []*replica) {
	bySlot := map[string]*replica{}
	for t := range snap.TasksOfService(s.ID) {
		r := bySlot[t.SlotName()]
		if r == nil {
			r = &replica{}
			bySlot[t.SlotName()], all = r, append(all, r)
		}
		switch state := t.Status.State; {
		case state == swarm.TaskStateComplete && isJob(s): // it has done its work
		case state == swarm.TaskStateFailed, state == swarm.TaskStateRejected, state == swarm.TaskStateComplete:
			r.ended = append(r.ended, t)
		case t.Wanted() && (r.current == nil || cluster.Before(r.current.Status.State, state)):
			r.current = t
		}
	}
	return all
}

// lastExit returns why the last task exited, or "".
func (r *replica) lastExit() string {
	if len(r.ended) == 0 {
		return ""
	}
	return outcome.WhyEnded(slices.MaxFunc(r.ended, func(a, b *cluster.Task) int {
		return wallclock.CompareTasks(&a.Task, &b.Task)
	}))
}

// history leaves out the tasks of other specs than the current task's: an update may have removed the cause.
func (r *replica) history(rule outcome.CrashRule) outcome.History {
	return rule.History(slices.DeleteFunc(slices.Clone(r.ended), func(t *cluster.Task) bool {
		return t.SpecVersion != r.current.SpecVersion
	}))
}

// problem returns what is wrong with the current task, or "" if it runs or is starting for the first time.
func (r *replica) problem(s *cluster.Service, rule outcome.CrashRule, now time.Time) string {
	t := r.current
	// A first start, which may pull a large image, has as long as an update would give it.
	timeout := outcome.StartTimeout(s)
	age := wallclock.Age(t.CreatedAt, now)
	waits := readiness.Unproven(t) || statuscode.CauseOf(t) == cluster.CauseAwaitsHealth
	onlySlow := t.Status.Err == "" || t.Running() || waits
	h := r.history(rule)
	switch ends, why := len(h.RecentCrashes(now)), r.lastExit(); {
	case h.IsResting(t.Task):
		return ""
	case t.Replaces == "" && ends == 0 && age <= timeout && onlySlow:
		return ""
	case waits && ends == 0 && age <= readinessWait:
		return ""
	case t.Status.State != swarm.TaskStateRunning && t.Status.Err != "":
		return t.Status.Err
	case h.IsCrashLoop(outcome.WithLeaderTime(t), settleTime, now):
		return "crash loop: " + why
	case t.Status.State == swarm.TaskStateRunning && wallclock.Age(t.ReportedAt(), now) > settleTime:
		return t.Status.Err // the port of a domain is closed
	case t.Status.State == swarm.TaskStateRunning:
		return ""
	case ends > 0:
		return why
	case t.StartAfter.After(t.CreatedAt): // that was no crash, or the cluster keeps no history
		return "a task exited and is being restarted"
	case age <= settleTime:
		return ""
	case t.Status.State == swarm.TaskStateStarting:
		return "a container has not become healthy yet"
	}
	return "a task is still " + string(t.Status.State)
}
