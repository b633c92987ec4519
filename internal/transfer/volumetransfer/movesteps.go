package volumetransfer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file is the state machine for moving a volume; the package comment lists its steps. The hold is the period in
// which the orchestrator keeps the volume's tasks stopped, so that the last changes can be copied.

const (
	// unreachableTimeout is how long calls may fail to reach a node. heldUnreachableTimeout applies instead while
	// replicas wait.
	unreachableTimeout     = 30 * time.Second
	heldUnreachableTimeout = 15 * time.Second
	// stopMargin is what tasks get besides their stop grace period, for leaving the routes and for a busy engine.
	stopMargin = 30 * time.Second
	// heldLimit bounds each of the steps finish and activate, unless the copy before them took longer.
	heldLimit = 2 * time.Minute
)

// attempt is what this leader knows about a step. All of its times are by this leader's clock.
type attempt struct {
	// began is when the leader first saw the step.
	began time.Time
	// done is when the step's calls succeeded, with results by volume.
	done    time.Time
	results map[string]volumecopy.Result
	// err is the error of the last try, and failing is since when no try has made progress.
	err     error
	failing time.Time
	resumed int
	// activated says that a discarded transfer had become the node's volume.
	activated bool
	progress  volumecopy.Progress
}

// decision is what to do about a step now. If it is empty, the step waits.
type decision struct {
	changes []cluster.Change
	// call asks for the step's calls to the nodes, unless they have been started.
	call bool
}

// next decides about a transfer.
func next(snap *cluster.Snapshot, g group, a attempt, now time.Time) decision {
	if why := failure(snap, g, a, now); why != "" {
		away := cmp.Or(absence(snap, g.From), absence(snap, g.To)) != ""
		return decision{changes: g.change(func(v *cluster.Volume) {
			abandonVolume(v, why, now)
			if standby := standbyOn(v, g.To); away && g.Kind == cluster.TransferCopy && standby != nil {
				standby.Tried = cmp.Or(standby.Taken, v.CreatedAt) // a renewal that was due is due again
			}
		})}
	}
	switch {
	case g.Step == cluster.StepWait:
		return decision{changes: hold(snap, g, now)}
	case g.Step == cluster.StepStop && len(stopping(snap, g)) > 0:
		return decision{}
	case g.Step == cluster.StepStop && g.Kind == cluster.TransferRestore:
		return advance(g, cluster.StepActivate)
	case g.Step == cluster.StepStop:
		return advance(g, cluster.StepFinish)
	case a.done.IsZero():
		return decision{call: true}
	case g.Kind == cluster.TransferCopy:
		return decision{changes: recordCopy(g, a.results, now)}
	case g.Step == cluster.StepCopy:
		return advance(g, cluster.StepWait)
	case g.Step == cluster.StepFinish:
		return advance(g, cluster.StepActivate)
	}
	return decision{changes: switchOver(g, now)}
}

func advance(g group, step cluster.TransferStep) decision {
	return decision{changes: g.change(func(v *cluster.Volume) { v.Transfer.Step = step })}
}

// failure returns why the transfer must be given up, "" if it goes on.
func failure(snap *cluster.Snapshot, g group, a attempt, now time.Time) string {
	if refusal, ok := errors.AsType[*volumecopy.Refusal](a.err); ok && !isTransient(a.err) {
		if refusal.Node == "" {
			return a.err.Error()
		}
		return "on " + snap.NodeName(refusal.Node) + ": " + a.err.Error()
	}
	if g.Kind == cluster.TransferCopy && !a.done.IsZero() {
		return "" // the copy is complete, whatever has become of the nodes
	}
	absent := absence(snap, g.To)
	if g.Kind != cluster.TransferRestore && g.Step != cluster.StepActivate {
		absent = cmp.Or(absent, absence(snap, g.From))
	}
	limit := unreachableTimeout
	if g.Hold {
		limit = heldUnreachableTimeout
	}
	switch {
	case absent != "" && g.Step != cluster.StepCopy: // a long first copy outlasts a short absence
		return absent
	case a.err != nil && now.Sub(a.failing) >= limit:
		return cmp.Or(absent, fmt.Sprintf("no progress for %s: %v", limit, a.err))
	case !g.Hold:
		return ""
	}
	tasks := stopping(snap, g)
	if g.Step == cluster.StepStop {
		if limit := stopLimit(tasks); len(tasks) > 0 && now.Sub(a.began) >= limit {
			return fmt.Sprintf("task %s did not stop within %s", tasks[0].FullName(), limit)
		}
		return ""
	}
	// The orchestrator may have planned a task just before the hold. The copy would lack what that task writes.
	if i := slices.IndexFunc(tasks, mayWrite); i >= 0 {
		return fmt.Sprintf("task %s started during the move", tasks[i].FullName())
	}
	if limit := max(heldLimit, g.Held.Sub(g.Began).Round(time.Second)); a.done.IsZero() && now.Sub(a.began) >= limit {
		return fmt.Sprintf("the step %s did not finish within %s", g.Step, limit)
	}
	return ""
}

// isTransient reports whether an error is transient. That includes a node that is still busy with an earlier call.
func isTransient(err error) bool {
	code := volumecopy.CodeOf(err)
	return code == "" || code == volumecopy.Busy
}

// mayWrite reports whether a live task has been told to start.
func mayWrite(t *cluster.Task) bool {
	return t.Wanted() || !cluster.Before(t.Status.State, swarm.TaskStateStarting)
}

// stopping returns the tasks whose end the hold waits for. A restore does not wait for a dead source: that node stops
// its tasks when it returns, and its volume is outdated by then.
func stopping(snap *cluster.Snapshot, g group) []*cluster.Task {
	tasks := writers(snap, g.To, g.names())
	if g.Kind != cluster.TransferRestore || g.Step == cluster.StepStop && !dead(snap, g.From) {
		tasks = append(tasks, writers(snap, g.From, g.names())...)
	}
	return tasks
}

func stopLimit(tasks []*cluster.Task) time.Duration {
	grace, finish := cluster.DefaultGrace, time.Duration(0)
	for _, t := range tasks {
		finish = max(finish, domain.FinishTime(t.ServiceAnnotations.Labels))
		// The longer default counts only once the node has reported that the process takes its time.
		if c := t.Spec.ContainerSpec; c.StopGracePeriod != nil || statuscode.CauseOf(t) == cluster.CauseStopping {
			grace = max(grace, cluster.LongestGrace(c))
		}
	}
	return finish + grace + stopMargin
}

// runningJob returns a task of a job or a one-off task that the hold would interrupt, nil if there is none.
func runningJob(snap *cluster.Snapshot, g group) *cluster.Task {
	if g.Kind == cluster.TransferRestore {
		return nil // what the job writes is given up
	}
	for _, t := range writers(snap, g.From, g.names()) {
		if t.JobIteration != nil || t.OneOff != nil {
			return t
		}
	}
	return nil
}

// hold begins the hold when no job runs. Hours may have passed since the request, so it checks the users again.
func hold(snap *cluster.Snapshot, g group, now time.Time) []cluster.Change {
	if runningJob(snap, g) != nil || snap.Node(g.To).Status.State != swarm.NodeStateReady {
		return nil
	}
	users := usersOfTransfer(snap, g)
	switch w := waitForTurn(snap, g, users, now); {
	case w != nil && w.Expired(now):
		return abandon(g, whyNoTurn(w), now)
	case w != nil:
		return nil
	}
	if why := obstacle(snap, g, users, now); why != "" {
		return abandon(g, why, now)
	}
	if g.Replace {
		users = append(users, usersOf(snap, g.To, g.names())...)
	}
	var replicas []cluster.Replica
	for _, u := range users {
		if r := (cluster.Replica{ServiceID: u.service.ID, Slot: u.task.Slot}); u.active && !slices.Contains(replicas, r) {
			replicas = append(replicas, r)
		}
	}
	return g.change(func(v *cluster.Volume) {
		v.Transfer.Step, v.Transfer.Hold, v.Transfer.Held, v.Transfer.Replicas = cluster.StepStop, true, now, replicas
	})
}

// obstacle returns why a move that was accepted is no longer possible, or "".
func obstacle(snap *cluster.Snapshot, g group, users []user, now time.Time) string {
	from, to := snap.NodeName(g.From), snap.NodeName(g.To)
	if tasks := writers(snap, g.To, g.names()); len(tasks) > 0 && !g.Replace {
		return fmt.Sprintf("task %s has started using the volume on %s", tasks[0].FullName(), to)
	}
	for _, u := range users {
		if u.global() {
			return fmt.Sprintf("the global service %s has started using the volume", u.name())
		}
		for _, name := range u.volumes {
			if n := snap.Node(g.From); n != nil && g.Kind == cluster.TransferMove && !slices.Contains(g.names(), name) {
				if _, has := n.Volume(name); has {
					return fmt.Sprintf("%s has started using the volume %s on %s, too", u.name(), name, from)
				}
			}
		}
	}
	if name, why := misfit(snap, scheduler.FromSnapshot(snap), users, g.To, now); why != "" {
		return fmt.Sprintf("%s can no longer run on %s: %s", name, to, why)
	}
	return ""
}
