package converge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/service/jobschedule"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// trackedService is the progress of one service that a command such as "stack deploy" waits for (see [Rollout]). Each
// poll updates its status line. Its Awaited has the depends_on conditions that other services wait for and that it has
// not met yet.
type trackedService struct {
	Written
	monitor *serviceMonitor

	status       string // the end of the service's line
	phase        string // the part of status that names a usual step, and no reason for a delay
	warning      string // is printed when it is ready
	updateWaits  bool   // status says what the update waits for
	isJob        bool
	skipped      bool // its update was paused before it had a task, as when a peer in its etcd cluster fails
	ended, ready bool
	err          error
	closedPorts  []swarm.PortConfig // when it was ready
	loggedStatus string             // in the last "Waiting" line
	loggedAt     time.Time
}

var conditionText = map[compose.Condition]string{
	compose.Started: "has started", compose.Healthy: "is healthy", compose.Completed: "has completed",
}

// observe takes the service, its up-to-date tasks and the leader's result. It reports whether the wait for the service
// is over, or why it has failed for good.
func (f *trackedService) observe(svc swarm.Service, tasks []swarm.Task, result outcome.Result) (ready bool, err error) {
	if schedule, _ := jobschedule.Parse(svc.Spec.Labels); schedule != nil && len(f.Awaited) == 0 {
		f.status = strings.TrimPrefix(NextRun(svc, schedule, time.Now()), f.Name+" ")
		return true, nil
	}
	f.isJob = svc.JobStatus != nil
	if result.Failure == outcome.ErrPaused || result.Failure == outcome.ErrRolledBack {
		f.skipped = len(tasks) == 0 && f.monitor.lastFailed == nil
		return false, result.Err()
	}
	var update swarm.UpdateStatus
	if svc.UpdateStatus != nil && (!f.Unchanged || svc.UpdateStatus.CompletedAt == nil) { // else an earlier command's
		update = *svc.UpdateStatus
	}
	current := outcome.Current(svc, tasks)
	c := result.Counts
	counted := "running"
	if update.State == swarm.UpdateStateUpdating && c.Running < c.Needed && result.Canary == 0 { // old replicas run too
		counted = "updated"
	}
	text, phase := statusText(c, svc, current, counted)
	f.status, f.phase, f.updateWaits = text+phase, phase, false
	goesBack := update.State == swarm.UpdateStateRollbackStarted || update.State == swarm.UpdateStateRollbackCompleted
	if goesBack && result.State != outcome.Succeeded { // its old tasks must not meet a condition
		f.status = "rolling back, " + f.status
		return false, nil
	}
	if err := f.checkAwaited(svc, current, c.Needed); err != nil {
		return false, err
	}
	switch exit := awaitedExit(svc, current, result); {
	case len(f.Awaited) > 0:
		f.status += "; other services wait until it " + conditionText[f.Awaited[0].Condition]
		return false, nil
	case errorrate.IsAwaited(&svc):
		f.status += "; watching the error rate"
	case result.State == outcome.Succeeded:
		if c.Running+c.Complete == c.Needed { // the tasks may be older than the result
			f.status = countText(c, svc, counted)
		}
		if result.Canary > 0 {
			f.status += fmt.Sprintf(", %d with the new version", result.Canary)
		}
		if f.Unchanged {
			f.status = ""
		} else {
			f.warning = errorRateWarning(svc)
		}
		return true, nil
	case exit != "":
		f.status += "; " + exit
	case svc.JobStatus == nil && c.Running+c.Complete == c.Needed && countReady(current) >= c.Running:
		f.phase += "; watching for early failures"
		f.status = text + f.phase
	case update.Message != "" && outcome.Waits(svc, current) == update.Message, statuscode.AwaitsTurn(&update):
		f.status, f.updateWaits = f.status+"; "+update.Message, true
	}
	return false, nil
}

// showStop adds what an old replica has time for to a status that has no other reason for a delay.
func (f *trackedService) showStop(text string) {
	if status := strings.Replace(f.status, f.phase, "", 1); text != "" && !strings.Contains(status, ";") {
		f.status += "; " + text
	}
}

// fullStatus adds to the status why a replica has failed, unless the service's error says so.
func (f *trackedService) fullStatus() string {
	if cause := f.monitor.lastFailure(); cause != "" && f.err == nil && f.status != "" {
		return f.status + "; last failure: " + cause
	}
	return f.status
}

// checkAwaited removes the depends_on conditions that are met. It returns an error if one can no longer be met.
func (f *trackedService) checkAwaited(svc swarm.Service, current []swarm.Task, needed int) (err error) {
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

// statusText says how far a service is, and what keeps the first replica that is behind. phase continues the text if
// that replica only takes its usual steps.
func statusText(c outcome.Counts, svc swarm.Service, current []swarm.Task, counted string) (text, phase string) {
	if len(current) == 0 && c.Needed > 0 && (svc.Spec.Mode.Global != nil || svc.Spec.Mode.GlobalJob != nil) {
		return "waiting for a suitable node", ""
	}
	// The leader has counted after the tasks were read, and the line must agree with the task that it describes.
	c.Running = min(c.Running, countReady(current))
	text = countText(c, svc, counted)
	for _, t := range current {
		switch state := t.Status.State; {
		case state == swarm.TaskStatePending && t.Status.Err != "":
			return text + "; pending: " + t.Status.Err, ""
		case outcome.Unreachable(t), state == swarm.TaskStateStarting && t.Status.Err != "":
			return countText(c, svc, "ready") + "; " + t.Status.Err, ""
		case state == swarm.TaskStatePreparing, state == swarm.TaskStateStarting:
			return text, "; " + string(state)
		}
	}
	return text, ""
}

func countText(c outcome.Counts, svc swarm.Service, counted string) string {
	switch {
	case svc.JobStatus != nil || c.Complete > 0 && c.Running == 0:
		return fmt.Sprintf("%d/%d complete", c.Complete, c.Needed)
	case c.Complete > 0:
		return fmt.Sprintf("%d/%d %s, %d complete", c.Running, c.Needed, counted, c.Complete)
	}
	return fmt.Sprintf("%d/%d %s", c.Running, c.Needed, counted)
}

func countReady(tasks []swarm.Task) (n int) {
	for _, t := range tasks {
		if t.Status.State == swarm.TaskStateRunning && !outcome.Unreachable(t) {
			n++
		}
	}
	return n
}
