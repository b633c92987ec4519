package dispatcher

import (
	"context"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file handles a node that reconnects after it was marked Down. The node reports which tasks still run there.
// Those whose replacements are not ready are resumed: the order to stop them is canceled, so their containers need no
// restart.

const (
	// resumeAttempts limits the attempts to resume a node's tasks in the transaction that marks it as Ready. After that,
	// the node becomes Ready without them, and they restart.
	resumeAttempts = 5
	// stopOrdersLimit is how long a node's return waits for the orchestrator.
	stopOrdersLimit = time.Second
)

// awaitStopOrders waits until the orchestrator has acted on a node that has just gone down. Otherwise, desired states
// of Shutdown that are being committed would arrive after the node's return, and nothing would revert them.
func (s *session) awaitStopOrders(ctx context.Context, running []string) {
	for s.d.isGoingDown(s.nodeID) {
		if !retry.Sleep(ctx, minCheckInterval) {
			return
		}
	}
	for began := time.Now(); time.Since(began) < stopOrdersLimit; {
		snap := s.d.cfg.Store.Snapshot()
		due := slices.ContainsFunc(running, func(id string) bool {
			t := snap.Task(id)
			return t != nil && orchestrator.StopDue(snap, t)
		})
		if !due || !retry.Sleep(ctx, minCheckInterval) {
			return
		}
	}
}

// isGoingDown reports whether the status Down is being committed for a node.
func (d *Dispatcher) isGoingDown(nodeID string) bool {
	_, is := d.goingDown.Load(nodeID)
	return is
}

// storeReturn stores the change that marks the node as Ready. If the node was Down, those of its running tasks continue
// whose replacements are not ready.
func (s *session) storeReturn(ctx context.Context, ready cluster.Change, running []string) error {
	s.awaitStopOrders(ctx, running)
	store := s.d.cfg.Store
	for attempt := 0; ; attempt++ {
		var resume []cluster.Change
		if attempt < resumeAttempts {
			resume = orchestrator.Resume(store.Snapshot(), s.nodeID, running)
		}
		_, err := store.Propose(ctx, &cluster.Txn{Time: time.Now(), Changes: append([]cluster.Change{ready}, resume...)})
		switch {
		case len(resume) == 0: // the last attempt, so that tasks too large for one transaction cannot keep the node Down
			return err
		case err == nil:
			s.d.cfg.Logger.Info("returned node keeps its tasks", "node", s.nodeID)
			return nil
		case ctx.Err() != nil:
			return err
		}
	}
}
