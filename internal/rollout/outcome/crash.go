package outcome

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// This file decides whether a task's exit counts as a crash, and so as evidence against its version. The monitor period
// is how long an update watches a new task. A dependency is another service of the stack that the task may need
// (dependencies.go).

// periodicDelay is the shortest restart delay that is taken for a schedule, and not for a pause between attempts.
const periodicDelay = 30 * time.Second

// Exit says what the end of a task shows about its version.
type Exit int

// The kinds of exits.
const (
	// NoExit means that the task has not ended, or not by its own doing.
	NoExit Exit = iota
	// Finished means exit code 0 without a restart.
	Finished
	// ByDesign means exit code 0 after the monitor period, or before a long restart delay.
	ByDesign
	// Excused would be a crash if no dependency had been starting. The next attempt has to tell.
	Excused
	// Crash is any other end, including a container that could not be created or was stopped as unhealthy.
	Crash
)

// CrashRule decides which tasks of a service have crashed, for updates, releases and doctor alike.
type CrashRule struct {
	Service *swarm.Service
	Monitor time.Duration
	// Dependencies is called only after an exit. It may be nil.
	Dependencies func() Starts
}

// CrashRuleOf returns the rule for a service in a cluster.
func CrashRuleOf(snap *cluster.Snapshot, svc *cluster.Service, now time.Time) CrashRule {
	var known *Starts
	starts := func() Starts {
		if known == nil {
			known = new(DependencyStarts(snap, svc, now))
		}
		return *known
	}
	return CrashRule{Service: &svc.Service, Monitor: Monitor(svc.Service), Dependencies: starts}
}

// Exit classifies the end of a task. uptime is its [Uptime].
func (c CrashRule) Exit(t *cluster.Task, uptime time.Duration) Exit {
	clean, end := t.Status.State == swarm.TaskStateComplete, t.ReportedAt()
	worksInRounds := c.isPeriodic() || uptime > c.Monitor
	switch {
	case clean && (FinishedInit(t) || !EndedEarly(t.Task)):
		return Finished
	case !EndedEarly(t.Task), interrupted(t):
		return NoExit
	case clean && worksInRounds:
		return ByDesign
	case !refusedByNode(t) && c.MissesDependency(t, end):
		return Excused
	}
	return Crash
}

// MissesDependency reports whether a starting dependency may be why a task does not work at a time.
func (c CrashRule) MissesDependency(t *cluster.Task, at time.Time) bool {
	return c.Dependencies != nil && c.Dependencies().Explain(dueAt(t), at)
}

// isPeriodic reports whether the service uses its restart delay as a schedule.
func (c CrashRule) isPeriodic() bool {
	p := c.Service.Spec.TaskTemplate.RestartPolicy
	return p != nil && p.Delay != nil && *p.Delay >= periodicDelay && !HasPortOrDomain(&c.Service.Spec)
}

// interrupted reports whether a task was ended by an eviction, a stopped engine or a power cut.
func interrupted(t *cluster.Task) bool {
	return t.EndedWithEngine() || statuscode.CauseOf(t) == cluster.CauseEvicted
}

// refusedByNode reports whether a task has not exited by itself: its node could not create it, or gave up waiting.
func refusedByNode(t *cluster.Task) bool {
	cause := statuscode.CauseOf(t)
	return t.Status.State == swarm.TaskStateRejected || cause == cluster.CauseReadyTimeout ||
		cause == cluster.CauseBadResponse || cause == cluster.CauseHealthOverdue
}
