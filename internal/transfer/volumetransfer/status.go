package volumetransfer

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// This file reports the progress of a volume transfer (a move, standby copy or failover) to the CLI. After the transfer
// has ended, it reports whether the replicas that were stopped for it run again.

const (
	// A replica is stuck after maxFailures failed starts, or when it has had no task on a node for maxPending.
	maxFailures = 3
	maxPending  = 30 * time.Second
)

// Status returns the state of a transfer that is going on, or is among the last ones of its volume.
func (c *Coordinator) Status(ctx context.Context, id string) (api.Transfer, error) {
	snap, err := c.cfg.Store.Read(ctx)
	if err != nil {
		return api.Transfer{}, err
	}
	c.renewDrains(id)
	status := api.Transfer{ID: id}
	var t cluster.VolumeTransfer
	var first *cluster.Volume
	for v := range snap.Volumes() {
		known := v.Ended
		if v.Transfer != nil {
			known = append(slices.Clip(known), *v.Transfer)
		}
		if i := slices.IndexFunc(known, func(t cluster.VolumeTransfer) bool { return t.ID == id }); i >= 0 {
			t, first = known[i], cmp.Or(first, v)
			status.Volumes, status.Size = append(status.Volumes, v.Name), status.Size+t.Size
		}
	}
	if first == nil {
		return status, apierror.NotFound.Mark(apierror.New(http.StatusNotFound, "transfer %s not found", id))
	}
	status.Kind, status.Step, status.From, status.To = t.Kind, t.Step, snap.NodeName(t.From), snap.NodeName(t.To)
	status.FromRemoved = snap.Node(t.From) == nil
	status.Ended, status.Error, status.Paused = !t.Ended.IsZero(), t.Error, t.Paused
	if to := snap.Node(t.To); to != nil && t.Error != "" {
		status.ToDrained = to.Spec.Availability == swarm.NodeAvailabilityDrain || slices.Contains(c.draining(snap), to.ID)
	}
	if status.Ended {
		status.Replicas = replicasAfter(snap, t, c.cfg.Now())
		return status, nil
	}
	var a attempt
	c.mu.Lock()
	if w := c.work[workKey{transfer: id, step: t.Step}]; w != nil {
		a = w.attempt
	}
	c.mu.Unlock()
	status.Pass, status.Done, status.Total = a.progress.Pass, a.progress.Done, a.progress.Total
	status.Waiting = waitingFor(snap, groupOf(snap, first), a, c.cfg.Now())
	return status, nil
}

func waitingFor(snap *cluster.Snapshot, g group, a attempt, now time.Time) string {
	if job := runningJob(snap, g); g.Step == cluster.StepWait && job != nil {
		if job.OneOff != nil {
			return "the one-off task " + job.FullName() + " uses the volume"
		}
		return "the job " + job.ServiceAnnotations.Name + " uses the volume"
	}
	if g.Step == cluster.StepWait {
		if w := waitForTurn(snap, g, usersOf(snap, g.From, g.names()), now); w != nil {
			return w.String()
		}
	}
	if a.err != nil {
		return a.err.Error()
	}
	return ""
}

// replicasAfter returns the state of the replicas that an ended transfer had stopped, if they are still wanted.
func replicasAfter(snap *cluster.Snapshot, t cluster.VolumeTransfer, now time.Time) (all []api.CarriedReplica) {
	node := t.To
	if t.Error != "" {
		node = t.From
	}
	for _, r := range t.Replicas {
		s := snap.Service(r.ServiceID)
		if s == nil {
			continue
		}
		replica, failures := api.CarriedReplica{Name: replicaName(s, r.Slot)}, 0
		var wanted, ended *cluster.Task
		for task := range snap.TasksOfSlot(s.ID, r.Slot) {
			state := task.Status.State
			switch {
			case task.Running() && task.NodeID == node:
				replica.Running, replica.Away = true, max(0, task.AppliedAt.Sub(t.Held))
			case task.Wanted() && !cluster.Terminal(state):
				wanted = task
			case task.NodeID == node && task.AppliedAt.After(t.Ended) && state != swarm.TaskStateShutdown &&
				cluster.Terminal(state):
				failures, ended = failures+1, task
			}
		}
		switch late := now.Sub(t.Ended) > maxPending; {
		case replica.Running:
		case absence(snap, node) != "":
			replica.Problem, replica.Stuck = absence(snap, node), late || t.Error != ""
		case ended != nil:
			replica.Problem, replica.Stuck = cmp.Or(ended.Status.Err, ended.Status.Message), failures >= maxFailures || late
		case wanted != nil:
			replica.Problem = cmp.Or(wanted.Status.Err, string(wanted.Status.State))
			replica.Stuck = late && (wanted.NodeID != node || wanted.DesiredState == swarm.TaskStateReady)
		case s.Spec.Mode.Replicated != nil && uint64(r.Slot) > *s.Spec.Mode.Replicated.Replicas:
			continue // the service was scaled down
		default:
			replica.Problem, replica.Stuck = "it has no task", late
		}
		all = append(all, replica)
	}
	return all
}
