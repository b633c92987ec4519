package simulate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file stands in for the agents of a World, a simulated cluster. No container runs: a timer makes each task report
// its next state, as its desired state and the configured Behavior dictate.

// Action is what a simulated task does when it is told to run.
type Action string

// The actions. Every task stops when it is told to.
const (
	Obey      Action = "obey"      // runs for ever; the task of a job completes after Behavior.After
	Crash     Action = "crash"     // runs, and exits with an error after Behavior.After
	Unhealthy Action = "unhealthy" // never gets healthy, and fails after Behavior.After
	Hang      Action = "hang"      // never gets healthy, and never fails
	Reject    Action = "reject"    // is rejected by its node, which cannot get the image
)

var actionTexts = map[Action]string{
	Obey: "work", Crash: "crash", Unhealthy: "never get healthy", Hang: "hang while they start", Reject: "are rejected",
}

// Behavior says what some tasks do. Service, Image and Nodes select them; an empty field selects all.
type Behavior struct {
	// Service is a name. Image is compared without the digest.
	Service, Image string
	Nodes          []*cluster.Node
	Do             Action
	// After is 1 s if it is zero.
	After time.Duration

	nodeIDs map[string]bool
}

func (b *Behavior) selects(t *cluster.Task) bool {
	return (b.Service == "" || b.Service == t.ServiceAnnotations.Name) && (b.Image == "" || HasImage(t, b.Image)) &&
		(len(b.Nodes) == 0 || b.nodeIDs[t.NodeID])
}

// HasImage reports whether the task has that image, with any digest.
func HasImage(t *cluster.Task, image string) bool {
	if t.Spec.ContainerSpec == nil {
		return false
	}
	name, _, _ := strings.Cut(t.Spec.ContainerSpec.Image, "@")
	return t.Spec.ContainerSpec.Image == image || strings.TrimSuffix(name, ":latest") == strings.TrimSuffix(image,
		":latest")
}

// SetBehavior changes what tasks do from now on, also those that run already. The latest behavior that selects a task
// counts.
func (w *World) SetBehavior(b Behavior) error {
	if actionTexts[b.Do] == "" {
		return fmt.Errorf("unknown task behavior %q: use obey, crash, unhealthy, hang or reject", b.Do)
	}
	if b.Do == Obey && b.After == 0 && len(w.behaviors) == 0 {
		return nil // all tasks do that already
	}
	b.nodeIDs = make(map[string]bool)
	for _, n := range b.Nodes {
		b.nodeIDs[n.ID] = true
	}
	which := "tasks"
	for _, part := range [][2]string{{" of ", b.Service}, {" with the image ", b.Image}, {" on ", nodeNames(b.Nodes)}} {
		if part[1] != "" {
			which += part[0] + part[1]
		}
	}
	w.Notef("from now on, %s %s", which, actionTexts[b.Do])
	w.behaviors = append(w.behaviors, b)
	for t := range w.Snapshot().Tasks() {
		if b.selects(t) {
			w.expectReport(t)
		}
	}
	return nil
}

func (w *World) behaviorOf(t *cluster.Task) (Action, time.Duration) {
	for _, b := range slices.Backward(w.behaviors) {
		if b.selects(t) {
			return b.Do, cmp.Or(b.After, time.Second)
		}
	}
	return Obey, time.Second
}

// report is the next state of a task. The zero value means that the task stays as it is.
type report struct {
	state swarm.TaskState
	after time.Duration
	err   string
}

func (w *World) nextReport(t *cluster.Task) report {
	if !t.Live() || w.unreachable[t.NodeID] {
		return report{}
	}
	do, after := w.behaviorOf(t)
	state, half := t.Status.State, w.timing.Start/2
	prepared, start := !cluster.Before(state, swarm.TaskStateReady), w.timing.Start
	if prepared {
		start -= half
	}
	switch running := state == swarm.TaskStateRunning; {
	case !t.Wanted():
		return report{state: swarm.TaskStateShutdown, after: w.timing.Stop}
	case w.killed[t.ID]:
		return report{state: swarm.TaskStateFailed, err: statuscode.NonZeroExit.Text(255)}
	case do == Reject && !prepared:
		return report{swarm.TaskStateRejected, half, "No such image"}
	case t.DesiredState == swarm.TaskStateReady && prepared:
		return report{}
	case t.DesiredState == swarm.TaskStateReady:
		return report{state: swarm.TaskStateReady, after: half}
	case (do == Unhealthy || do == Hang) && cluster.Before(state, swarm.TaskStateStarting):
		return report{state: swarm.TaskStateStarting, after: start}
	case do == Unhealthy:
		err := statuscode.NonZeroExit.Text(137) + ": dockerexec: unhealthy container"
		return report{swarm.TaskStateFailed, after, err}
	case do == Hang:
		return report{}
	case !running:
		return report{state: swarm.TaskStateRunning, after: start}
	case do == Crash:
		return report{swarm.TaskStateFailed, after, statuscode.NonZeroExit.Text(1)}
	case t.DesiredState == swarm.TaskStateComplete:
		return report{state: swarm.TaskStateComplete, after: after}
	}
	return report{}
}

// expectReport sets the timer for the task's next report. A timer for the same state keeps running.
func (w *World) expectReport(t *cluster.Task) {
	key, r := timerKey{taskReport, t.ID}, w.nextReport(t)
	switch set := w.timers.byKey[key]; {
	case r.state == "":
		w.timers.stop(key)
	case set == nil || set.state != r.state:
		w.timers.set(timer{key, w.now.Add(r.after), r.state})
	}
}

// ReportNow lets the tasks that are starting or stopping reach their next state at once.
func (w *World) ReportNow() {
	for _, t := range w.timers.byTime.Items() {
		if t.kind == taskReport {
			w.timers.set(timer{t.timerKey, w.now, t.state})
		}
	}
}

// appendReport appends the change with which the leader stores the task's next state. The report was due
// at that time, and may have waited for an election since.
func (w *World) appendReport(changes []cluster.Change, t *cluster.Task, due time.Time) []cluster.Change {
	r := w.nextReport(t)
	if r.state == "" {
		return changes
	}
	delete(w.killed, t.ID)
	status := t.Status
	status.State, status.Timestamp, status.Message, status.Err = r.state, w.now, string(r.state), r.err
	if cluster.Terminal(r.state) {
		status.Timestamp = due // the wait is no uptime
	}
	patch := cluster.TaskPatch{Status: &status, AppliedAt: w.now}
	patch.RunningSince = outcome.RunningSince(w.Snapshot(), t, status)
	return append(changes, cluster.PatchTask(t.ID, patch))
}
