package converge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/internal/compose"
	"github.com/miniswarm/miniswarm/internal/errorrate"
	"github.com/miniswarm/miniswarm/internal/jobschedule"
)

// followed is a service of a [Rollout]. Its Awaited has only the conditions that are not yet met.
type followed struct {
	Written
	monitor *serviceMonitor
	added   time.Time

	// runningSince says by this machine's clock since when each task runs. It is nil before the first look.
	runningSince map[string]time.Time
	status       string // the end of the service's line
	warning      string // is printed when it is ready
	ended        bool
	err          error
}

// observe takes the service and its up-to-date tasks. It reports whether the service is ready, or why it never will be.
func (f *followed) observe(svc swarm.Service, tasks []swarm.Task, now time.Time) (ready bool, err error) {
	if schedule, _ := jobschedule.Parse(svc.Spec.Labels); schedule != nil && len(f.Awaited) == 0 {
		f.status = strings.TrimPrefix(NextRun(svc, schedule, now), f.Name+" ")
		return true, nil
	}
	var update swarm.UpdateStatus
	if svc.UpdateStatus != nil && (!f.Unchanged || svc.UpdateStatus.CompletedAt == nil) { // else an earlier command's
		update = *svc.UpdateStatus
	}
	current := currentTasks(svc, tasks)
	c := f.count(svc, current, now)
	steady := c.needed <= c.steady+c.complete && c.running <= c.needed
	f.status = c.text(svc, current)
	switch update.State {
	case swarm.UpdateStateRollbackStarted, swarm.UpdateStateRollbackCompleted:
		f.status = "rolling back, " + f.status
		if update.State == swarm.UpdateStateRollbackCompleted {
			err = rolledBack(f.Name, &update)
		}
		return false, err
	}
	if err := f.checkAwaited(svc, current, c.needed); err != nil {
		return false, err
	}
	switch {
	case update.State == swarm.UpdateStatePaused:
		return false, fmt.Errorf("service update paused: %s", update.Message)
	case update.State == swarm.UpdateStateRollbackPaused:
		return false, fmt.Errorf("service rollback paused: %s", update.Message)
	case len(f.Awaited) > 0:
		f.status += "; others wait for " + string(f.Awaited[0].Condition)
		return false, nil
	case errorrate.Judging(&svc):
		f.status += "; watching the error rate"
	// An update may tolerate failures, but a service without a working replica is not ready.
	case steady || update.State == swarm.UpdateStateCompleted && c.steady+c.complete > 0:
		if f.Unchanged {
			f.status = ""
		} else {
			f.warning = errorRateWarning(svc)
		}
		return true, nil
	case svc.JobStatus == nil && c.running+c.complete == c.needed:
		f.status += "; watching for early failures"
	}
	return false, nil
}

// checkAwaited strikes out the conditions that are met. It returns an error if one cannot be met any more.
func (f *followed) checkAwaited(svc swarm.Service, current []swarm.Task, needed int) (err error) {
	f.Awaited = slices.DeleteFunc(f.Awaited, func(dep compose.Dependency) bool {
		met, failure := checkCondition(dep.Condition, svc, current)
		if failure != "" && err == nil {
			err = fmt.Errorf("%s: service %s cannot meet the condition %s: %s", dep.Position, f.Name, dep.Condition,
				failure)
		}
		return failure == "" && met >= needed
	})
	return err
}

// counts are numbers of replicas. The steady ones have run for the monitor period.
type counts struct{ needed, running, steady, complete int }

func (f *followed) count(svc swarm.Service, current []swarm.Task, now time.Time) counts {
	c := counts{needed: neededTasks(svc, max(len(current), 1))}
	if svc.Spec.Mode.Global != nil && svc.ServiceStatus != nil && IsUpdating(svc) {
		c.needed = max(c.needed, int(svc.ServiceStatus.DesiredTasks)) // some nodes have no up-to-date task yet
	}
	monitor := cmp.Or(cmp.Or(svc.Spec.UpdateConfig, &swarm.UpdateConfig{}).Monitor, defaultMonitor)
	running := make(map[string]time.Time)
	for _, t := range current {
		switch {
		case t.Status.State == swarm.TaskStateComplete && !endedEarly(t):
			c.complete++
		case t.Status.State == swarm.TaskStateRunning && isWanted(t):
			since := cmp.Or(f.runningSince[t.ID], now)
			// Only for a task that ran before the command is it worth trusting another machine's clock.
			ranBefore := f.runningSince == nil && (f.Unchanged || t.Status.Timestamp.Before(svc.UpdatedAt))
			if ranBefore && t.Status.Timestamp.Before(now) {
				since = t.Status.Timestamp
			}
			running[t.ID] = since
			c.running++
			if svc.JobStatus == nil && now.Sub(since) >= monitor {
				c.steady++
			}
		}
	}
	f.runningSince = running
	return c
}

// text says how far a service is, and what the first replica that is behind does.
func (c counts) text(svc swarm.Service, current []swarm.Task) string {
	text := fmt.Sprintf("%d/%d running", c.running, c.needed)
	switch {
	case len(current) == 0 && c.needed > 0 && (svc.Spec.Mode.Global != nil || svc.Spec.Mode.GlobalJob != nil):
		return "waiting for a suitable node"
	case svc.JobStatus != nil || c.complete > 0 && c.running == 0:
		text = fmt.Sprintf("%d/%d complete", c.complete, c.needed)
	case c.complete > 0:
		text += fmt.Sprintf(", %d complete", c.complete)
	}
	for _, t := range current {
		switch state := t.Status.State; {
		case state == swarm.TaskStatePending && t.Status.Err != "":
			return text + "; pending: " + t.Status.Err
		case state == swarm.TaskStatePreparing, state == swarm.TaskStateStarting:
			return text + "; " + string(state)
		}
	}
	return text
}

func isWanted(t swarm.Task) bool {
	return t.DesiredState != swarm.TaskStateShutdown && t.DesiredState != swarm.TaskStateRemove
}

// currentTasks returns for each replica the newest task that is to run, or else its last one. It leaves out the nodes
// that a global service has left.
func currentTasks(svc swarm.Service, tasks []swarm.Task) (current []swarm.Task) {
	bySlot := make(map[string]swarm.Task)
	for _, t := range tasks {
		slot := tasklist.SlotOf(t)
		if svc.Spec.Mode.ReplicatedJob != nil { // its slots begin at 0
			slot = strconv.Itoa(t.Slot)
		}
		old, ok := bySlot[slot]
		better := !ok || isWanted(t) && !isWanted(old) ||
			isWanted(t) == isWanted(old) && old.CreatedAt.Before(t.CreatedAt)
		if better && !isObsolete(svc, t) {
			bySlot[slot] = t
		}
	}
	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		t := bySlot[slot]
		endedItself := tasklist.HasFailed(t) || t.Status.State == swarm.TaskStateComplete
		if svc.Spec.Mode.Global == nil && svc.Spec.Mode.GlobalJob == nil || isWanted(t) ||
			endedItself && (svc.JobStatus != nil || mayRunOut(t.Spec.RestartPolicy, t.Status.State)) {
			current = append(current, t)
		}
	}
	return current
}

// mayRunOut reports whether a restart policy can be the reason that a task in this state has no successor.
func mayRunOut(p *swarm.RestartPolicy, end swarm.TaskState) bool {
	return p != nil && (p.Condition == swarm.RestartPolicyConditionNone || p.MaxAttempts != nil && *p.MaxAttempts > 0 ||
		p.Condition == swarm.RestartPolicyConditionOnFailure && end == swarm.TaskStateComplete)
}
