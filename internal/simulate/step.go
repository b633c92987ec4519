package simulate

import (
	"errors"
	"iter"
	"slices"
	"sort"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file is the simulator's event loop: it advances virtual time to the next event or timer, and runs the
// orchestrator. A World is the simulated cluster, and a Frame reports one step of it. The agenda has the scheduled
// events, a pass is one run of the orchestrator, and a Duty is other work of the leader, such as starting cron jobs.

type scheduled struct {
	at    time.Time
	event Event
}

// Schedule applies an event at a time, after the events that were scheduled for that time before. An event that needs a
// leader waits for an election that is under way. If the event is refused, its frame has the error.
func (w *World) Schedule(at time.Time, e Event) {
	i := sort.Search(len(w.scheduledEvents), func(i int) bool { return w.scheduledEvents[i].at.After(at) })
	w.scheduledEvents = slices.Insert(w.scheduledEvents, i, scheduled{at, e})
}

// Step advances the time to the next thing that happens, and returns it. It returns false if the world has settled. A
// world with a task that crashes again and again never does.
func (w *World) Step() (Frame, bool) { return w.StepBefore(time.Time{}) }

// StepBefore is Step that also returns false instead of advancing beyond limit. A zero limit is none.
func (w *World) StepBefore(limit time.Time) (Frame, bool) {
	for !w.Settled() {
		if at, ok := w.nextTime(); !ok || !limit.IsZero() && at.After(limit) {
			break
		} else if f, ok := w.advance(at); ok {
			return f, true
		}
	}
	return Frame{}, false
}

// Until yields all frames up to the time t, and then sets the world's time to t.
func (w *World) Until(t time.Time) iter.Seq[Frame] {
	return func(yield func(Frame) bool) {
		for at, ok := w.nextTime(); ok && !at.After(t); at, ok = w.nextTime() {
			if f, ok := w.advance(at); ok && !yield(f) {
				return
			}
		}
		if t.After(w.now) {
			w.now = t
		}
	}
}

// Settled reports whether nothing is under way. It does not count that the tasks of a lost node are given up after a
// day, or that a [Duty] has a schedule; [World.Until] plays those too.
func (w *World) Settled() bool {
	switch _, moving := w.traffic.Due(); {
	case len(w.scheduledEvents) > 0 || w.nextTimer() != nil || moving:
		return false
	case !w.hasLeader():
		return true
	case w.passDue || w.duty.busy:
		return false
	case w.wake.IsZero():
		return true
	case w.wake.Sub(w.now) <= time.Minute: // the usual delays, without a look at all tasks
		return false
	}
	snap := w.Snapshot()
	for s := range snap.Services() {
		if outcome.IsUpdating(s.Service) && !w.hasWaitingTask(s) {
			return false
		}
	}
	for t := range snap.Tasks() {
		if t.DesiredState == swarm.TaskStateReady && !Waiting(t) {
			return false
		}
		// A task on a drained node waits some minutes for its replacement to run.
		if old := snap.Task(t.Replaces); old != nil && old.Running() {
			if n := snap.Node(old.NodeID); n != nil && n.Spec.Availability == swarm.NodeAvailabilityDrain {
				return false
			}
		}
	}
	return true
}

// hasWaitingTask reports whether a task of the service's present spec finds no node, which holds up an update.
func (w *World) hasWaitingTask(s *cluster.Service) bool {
	for t := range w.Snapshot().TasksOfService(s.ID) {
		if Waiting(t) && t.SpecVersion == s.SpecVersion {
			return true
		}
	}
	return false
}

// nextTimer returns the timer that expires next, nil if none does. Reports wait while there is no leader.
func (w *World) nextTimer() *timer {
	if !w.hasLeader() {
		return w.timers.byKey[timerKey{kind: election}]
	}
	return w.timers.first()
}

// nextTime returns when something may happen next.
func (w *World) nextTime() (next time.Time, ok bool) {
	consider := func(at time.Time) {
		if at.Before(w.now) {
			at = w.now
		}
		if !ok || at.Before(next) {
			next, ok = at, true
		}
	}
	if len(w.scheduledEvents) > 0 {
		consider(w.scheduledEvents[0].at)
	}
	if t := w.nextTimer(); t != nil {
		consider(t.at)
	}
	if due, moving := w.traffic.Due(); moving {
		consider(due)
	}
	if w.hasLeader() && w.passDue {
		consider(w.now)
	} else if w.hasLeader() && !w.wake.IsZero() {
		consider(w.wake)
	}
	if w.hasLeader() && !w.duty.again.IsZero() {
		consider(w.duty.again)
	}
	return next, ok
}

// advance does the first thing that is due at a time: the second of traffic that ends then, timers, scheduled events, a
// pass of the orchestrator. It returns false if that has changed nothing.
func (w *World) advance(at time.Time) (Frame, bool) {
	w.now = at
	switch t := w.nextTimer(); {
	case w.trafficDue():
		if w.playTraffic() {
			return w.takeFrame(), true
		}
	case t != nil && !t.at.After(at):
		w.expireTimers()
	case len(w.scheduledEvents) > 0 && !w.scheduledEvents[0].at.After(at):
		e := w.scheduledEvents[0].event
		w.scheduledEvents = w.scheduledEvents[1:]
		switch f, err := w.Do(e); {
		case err == nil:
			return f, true
		case errors.Is(err, ErrNoLeader) && t != nil:
			w.Schedule(t.at, e)
		default:
			w.frame.Err = err
			w.Notef("refused: %v", err)
		}
	default:
		w.pass()
		w.doDuty()
	}
	if len(w.frame.Changes) == 0 && len(w.frame.Notes) == 0 && w.frame.Err == nil {
		return Frame{}, false
	}
	return w.takeFrame(), true
}

func (w *World) expireTimers() {
	if !w.hasLeader() {
		w.elect()
		return
	}
	var changes []cluster.Change
	var returning []string
	snap := w.Snapshot()
	for t := w.timers.first(); t != nil && !t.at.After(w.now); t = w.timers.first() {
		w.timers.stop(t.timerKey)
		switch t.kind {
		case nodeStatus:
			if w.unreachable[t.id] {
				changes = w.appendNodeStatus(changes, snap.Node(t.id))
			} else {
				returning = append(returning, t.id)
			}
		case taskReport:
			changes = w.appendReport(changes, snap.Task(t.id), t.at)
		}
	}
	w.store(append(volumeReports(snap, changes), changes...)...)
	for _, id := range returning { // one by one, because each may cancel tasks on other nodes
		w.store(w.appendNodeStatus(nil, w.Snapshot().Node(id))...)
	}
}

// pass runs the orchestrator once. A pass without new tasks does not advance the random seed, so that a clone draws the
// same ids.
func (w *World) pass() {
	if w.scorer != nil {
		w.planner.SetScores(scheduler.Strategy(w.scorer.Name()), w.scorer.Begin(w.Snapshot(), w.print))
	}
	plan := w.planner.Next(w.Snapshot(), w.now, cluster.SeededIDs(w.seed))
	if err := w.planner.ScoreErr(); err != nil {
		w.frame.Err = err
		w.Notef("%v", err)
	}
	w.passDue, w.wake = false, plan.Wake
	if !w.wake.After(w.now) {
		w.wake = time.Time{}
	}
	if slices.ContainsFunc(plan.Changes, func(c cluster.Change) bool { return c.Action == cluster.Create }) {
		w.seed++
	}
	if len(plan.Changes) > 0 {
		w.frame.Before, w.frame.Decisions = w.Snapshot(), plan.Decisions
		w.store(plan.Changes...)
	}
}
