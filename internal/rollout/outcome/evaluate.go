// Package outcome decides whether a rollout is progressing, has succeeded or has failed, and why.
//
// [Evaluate] does that for a service, and [EvaluateSite] for a domain. The leader calls them for a command that is
// waiting for a deployment, and for the history of a stack if none does. Package readiness decides when a single
// replica is running.
package outcome

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
)

// State is the state of a rollout. The values are part of the API.
type State string

// The states of a rollout.
const (
	Progressing State = "progressing"
	Succeeded   State = "succeeded"
	Failed      State = "failed"
)

// Options describe the command that has started a rollout.
type Options struct {
	// Since is when the rollout began, by the leader's clock. Zero stands for the service's last change.
	Since time.Time
	// FinalOnly counts only failures that are final. A command with --timeout sets it.
	FinalOnly bool
	// Rollback is set if the service was asked to roll back, so that this is no failure.
	Rollback bool
	// MinUptime is how long replicas must run, if that is longer than the monitor period.
	MinUptime time.Duration
	// Confirmed limits the time that counts as uptime. If it is nil, the stored states of tasks count as current.
	Confirmed Confirmed
}

// Confirmed returns until when a node has confirmed the stored states of its tasks, or zero if it has not to this
// leader. wanted is the time that the caller needs.
type Confirmed = func(nodeID string, wanted time.Time) time.Time

// Rollout is a service at one moment. All times are the leader's.
type Rollout struct {
	Options
	Now     time.Time
	Service swarm.Service
	// Tasks are those with the service's present spec.
	Tasks []*cluster.Task
	// Outdated are the tasks with another spec whose containers still run.
	Outdated []*cluster.Task
	// Stopped are the other tasks that the rollout may have waited for: outdated ones that have ended, and those of
	// removed services, which may hold a volume or memory.
	Stopped []*cluster.Task
	// Lost are the tasks of any version that were stopped, but have not ended because their nodes are Down.
	Lost []swarm.Task
	// Dependencies is as in [CrashRule].
	Dependencies func() Starts
	// HistoryLimit is how many tasks the cluster keeps for a replica. It may be nil.
	HistoryLimit *int64
	// Migrating is set if a task is [Migrating], and ExitOverdue if one is [ExitOverdue].
	Migrating, ExitOverdue bool
	// AwaitsExit is how long a task must run to count as a server, if the service [IsMigration]. Until then, only its
	// exit code decides.
	AwaitsExit time.Duration
}

// evaluation is a rollout with what follows from its tasks.
type evaluation struct {
	Rollout
	// tasks are those that are not obsolete, oldest first.
	tasks []swarm.Task
	// slots has the same tasks by [SlotIn], and histories what their exits show.
	slots     map[string][]*cluster.Task
	histories map[string]History
}

func (r Rollout) evaluation() evaluation {
	e := evaluation{Rollout: r, slots: make(map[string][]*cluster.Task), histories: make(map[string]History)}
	byAge := func(a, b *cluster.Task) int { return a.CreatedAt.Compare(b.CreatedAt) }
	for _, t := range slices.SortedStableFunc(slices.Values(r.Tasks), byAge) {
		if slot := SlotIn(r.Service, t.Task); !IsObsolete(r.Service, t.Task) {
			e.tasks, e.slots[slot] = append(e.tasks, WithLeaderTime(t)), append(e.slots[slot], t)
		}
	}
	rule := CrashRule{Service: &r.Service, Monitor: Monitor(r.Service), Dependencies: r.Dependencies}
	for slot, tasks := range e.slots {
		e.histories[slot] = rule.History(tasks)
	}
	return e
}

func (r evaluation) historyOf(t swarm.Task) History { return r.histories[SlotIn(r.Service, t)] }

// Result is the state of a service's rollout.
type Result struct {
	State State
	// Failure is the code of a failure, and Reason explains it.
	Failure Failure `json:",omitempty"`
	Reason  string  `json:",omitempty"`
	Counts  Counts
	// Crashed is the ID of the last task that crashed, if crashes have failed the rollout but not its update.
	Crashed string `json:"-"`
	// Warning describes a problem for which a release is not to blame.
	Warning string `json:",omitempty"`
	// Canary is how many replicas are to have the new version, if not all are.
	Canary int `json:",omitempty"`
	// Migrating is set while the service runs a migration, which no rollback may interrupt.
	Migrating bool `json:",omitempty"`
	// AwaitsExit and ExitOverdue are as in [Rollout].
	AwaitsExit  time.Duration `json:",omitempty"`
	ExitOverdue bool          `json:",omitempty"`
	// HasBaseline is set if an update's replicas must listen as the old ones did, for which they have the ready timeout.
	HasBaseline bool `json:",omitempty"`
}

// Err returns nil, or the reason of a failure. The error matches its [Failure].
func (r Result) Err() error {
	if r.State != Failed {
		return nil
	}
	return resultError{r.Failure, r.Reason}
}

type resultError struct {
	failure Failure
	reason  string
}

func (e resultError) Error() string { return e.reason }
func (e resultError) Unwrap() error { return e.failure }

// Evaluate returns the state of a service's rollout.
func Evaluate(rollout Rollout) Result {
	r, svc := rollout.evaluation(), rollout.Service
	update := r.ownUpdate()
	r.Since = r.latest(cmp.Or(r.Since, *cmp.Or(update.StartedAt, &svc.UpdatedAt)))

	result := Result{State: Progressing, Counts: r.count()}
	result.Migrating, result.AwaitsExit, result.ExitOverdue = r.Migrating, r.AwaitsExit, r.ExitOverdue
	switch {
	case IsPaused(&update):
		return result.failed(ErrPaused, update.Message)
	case update.State == swarm.UpdateStateRollbackCompleted && !r.Rollback:
		return result.failed(ErrRolledBack, rollbackReason(&update))
	case !r.isReady(result.Counts, update.State):
		if failure := r.failure(); failure != "" {
			result.Crashed = r.lastCrash()
			return result.failed(failure, "")
		}
	case update.State == swarm.UpdateStateRollbackStarted && !r.Rollback: // the next command must not interrupt it
	case r.isHandingOver(): // a request right after the command must get the new version
	case !errorrate.IsAwaited(&svc):
		result.State = Succeeded
	}
	return result
}

func (r Result) failed(failure Failure, reason string) Result {
	r.State, r.Failure, r.Reason = Failed, failure, cmp.Or(reason, failure.Error())
	return r
}

// ownUpdate returns the service's update status, unless that update had ended before the rollout began.
func (r Rollout) ownUpdate() swarm.UpdateStatus {
	u := r.Service.UpdateStatus
	if u == nil || u.CompletedAt != nil && r.latest(*u.CompletedAt).Before(r.latest(r.Since)) {
		return swarm.UpdateStatus{}
	}
	return *u
}

// rollbackReason adds the causes that no failed task shows.
func rollbackReason(u *swarm.UpdateStatus) string {
	details := statuscode.UpdateIn(u)
	if text := statuscode.TaskErrorIn(details.Why); text != "" {
		return ErrRolledBack.Error() + ": " + text
	}
	blamesMember := statuscode.BlockingMember(details.Why) != ""
	if details.ErrorRate == cluster.ErrorRateWorse || details.BrokeDomain || blamesMember {
		return ErrRolledBack.Error() + " " + details.Why
	}
	return ErrRolledBack.Error()
}

// latest returns the last of the times that are not in the future.
func (r Rollout) latest(times ...time.Time) (last time.Time) {
	for _, at := range times {
		if wallclock.Past(at, r.Now).After(last) {
			last = at
		}
	}
	return last
}
