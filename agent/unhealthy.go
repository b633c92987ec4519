package agent

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// This file takes a failed task out of load balancing. A container that fails its health check is drained before it is
// stopped: the leader confirms when no node routes new connections to it any more.

// drainMargin is how much longer than the leader's own limit an unhealthy container waits to be drained. If no leader
// has named a limit, it is the whole wait, which is then as long as Swarm's.
const drainMargin = 2 * time.Second

// drainUnhealthy reports a running task as unhealthy, and waits until no node opens connections to it. The wait is
// bounded, because there may be no leader.
func (w *worker) drainUnhealthy(ctx context.Context, r *runner) error {
	t, st := r.current()
	if !protocol.Unhealthy(st) {
		r.update(func(st *swarm.TaskStatus) { st.Err = protocol.UnhealthyText })
	}
	if !w.routed(t) {
		return nil
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.drained:
	case <-time.After(time.Duration(w.drainLimit.Load()) + drainMargin):
		r.log.Warn("stopping unhealthy container before it drained",
			"reason", "the leader did not confirm in time that all nodes have stopped routing to the container",
			"effect", "connections that nodes still send to the container fail",
			"todo", "if this repeats, run 'miniswarm doctor' on this node")
	}
	return nil
}

// withdrawIfFailed removes a task from this node's own routes if it is unhealthy or has ended by itself.
func (w *worker) withdrawIfFailed(t *cluster.Task, st swarm.TaskStatus) {
	exited := st.State == swarm.TaskStateFailed || st.State == swarm.TaskStateComplete
	cannotServe := exited || protocol.Unhealthy(st)
	if cannotServe && w.routed(t) {
		w.routes.Withdraw(t.ServiceID, t.ID)
	}
}

// routed reports whether nodes may send connections to the task while it runs.
func (w *worker) routed(t *cluster.Task) bool {
	return w.routes != nil && t.ServiceID != "" &&
		slices.ContainsFunc(t.NetworksAttachments, func(a swarm.NetworkAttachment) bool { return len(a.Addresses) > 0 })
}
