package problems

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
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

// lastEnd returns how many tasks have ended since a time, and why the last one did. Tasks of an earlier spec do not
// count: the update may have removed the cause. Nor do those that a stopped engine or a power cut has ended.
func (r *replica) lastEnd(since, now time.Time) (count int, why string) {
	var last time.Time
	for _, t := range r.ended {
		at := wallclock.Past(tasktime.Reported(t), now)
		if at.Before(since) || r.current != nil && (t.SpecVersion != r.current.SpecVersion || t.EndedWithEngine()) {
			continue
		}
		if count++; !at.Before(last) {
			last, why = at, cmp.Or(t.Status.Err, "exit code 0")
		}
	}
	return count, why
}

// recovered reports whether the current task has run clearly longer than those that have ended lately.
func (r *replica) recovered(now time.Time) bool {
	needed := tasktime.StallTimeout
	for _, t := range r.ended {
		if end := tasktime.Reported(t); wallclock.Age(end, now) < tasktime.CrashWindow {
			needed = max(needed, 2*end.Sub(t.CreatedAt))
		}
	}
	return r.current.Status.State == swarm.TaskStateRunning &&
		wallclock.Age(tasktime.Reported(r.current), now) >= needed
}

// problem returns what is wrong with the current task, or "" if it runs or is starting for the first time.
func (r *replica) problem(s *cluster.Service, now time.Time) string {
	t := r.current
	// A first start, which may pull a large image, has as long as an update would give it.
	patience := cmp.Or(settings.ReadyTimeoutOf(s.Spec.Labels), settings.ReadyTimeoutOf(nil))
	age := wallclock.Age(t.CreatedAt, now)
	waits := readiness.Unproven(t) || statuscode.CauseOf(t) == cluster.CauseAwaitsHealth
	onlySlow := t.Status.Err == "" || t.Running() || waits
	switch ends, why := r.lastEnd(now.Add(-tasktime.CrashWindow), now); {
	case t.Replaces == "" && ends == 0 && age <= patience && onlySlow:
		return ""
	case waits && ends == 0 && age <= tasktime.StallTimeout+tasktime.SlowStart: // it only says what it waits for
		return ""
	case t.Status.State != swarm.TaskStateRunning && t.Status.Err != "":
		return t.Status.Err
	case ends > 1 && !r.recovered(now):
		return "crash loop: " + why
	case t.Status.State == swarm.TaskStateRunning && wallclock.Age(tasktime.Reported(t), now) > tasktime.StallTimeout:
		return t.Status.Err // the port of a domain is closed
	case t.Status.State == swarm.TaskStateRunning:
		return ""
	case ends > 0:
		return why
	case t.StartAfter.After(t.CreatedAt): // the cluster keeps no history
		return "a task exited and is being restarted"
	case age <= tasktime.StallTimeout:
		return ""
	case t.Status.State == swarm.TaskStateStarting:
		return "a container has not become healthy yet"
	}
	return "a task is still " + string(t.Status.State)
}
