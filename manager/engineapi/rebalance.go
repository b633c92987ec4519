package engineapi

import (
	"net/http"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file serves the rebalancing of replicas across nodes. Package orchestrator plans the moves, and the endpoint
// only stores a mark on each task that is to move.

// movesPerTxn keeps the transactions of a large rebalance small.
const movesPerTxn = 500

// rebalance marks the tasks that are to move, unless it is a dry run. The orchestrator then moves them.
func (s *Server) rebalance(c Manager, w http.ResponseWriter, r *http.Request) error {
	dry, err := httpapi.Bool(r, "dry-run")
	if err != nil {
		return err
	}
	// A second request must see the marks of the first.
	return s.simulations.run(r.Context(), c, func(snap *cluster.Snapshot) error {
		return startRebalance(c, w, r, snap, dry)
	})
}

func startRebalance(c Manager, w http.ResponseWriter, r *http.Request, snap *cluster.Snapshot, dry bool) error {
	var services []*cluster.Service
	for _, ref := range r.URL.Query()["service"] {
		svc, err := objects.Find[*cluster.Service](snap, cluster.KindService, ref)
		if err != nil {
			return err
		}
		services = append(services, svc)
	}
	plan := orchestrator.Rebalance(snap, time.Now(), services)
	if !dry {
		for moves := range slices.Chunk(plan.Moves, movesPerTxn) {
			mark := func(snap *cluster.Snapshot) (*cluster.Txn, error) { return markMoves(snap, moves), nil }
			if _, err := c.Update(r.Context(), mark); err != nil {
				return err
			}
		}
	}
	response := api.RebalanceResponse{Moves: []api.ReplicaMove{}, Skipped: []api.SkippedService{}}
	for _, m := range slices.Concat(plan.Underway, plan.Moves) {
		response.Moves = append(response.Moves, api.ReplicaMove{
			Replica: m.Task.ServiceAnnotations.Name + "." + m.Task.SlotName(),
			From:    snap.NodeName(m.Task.NodeID), To: snap.NodeName(m.To),
			ServiceID: m.Task.ServiceID, TaskID: m.Task.ID,
		})
	}
	for _, skipped := range plan.Skipped {
		response.Skipped = append(response.Skipped,
			api.SkippedService{Service: skipped.Service.Spec.Name, Reason: skipped.Reason})
	}
	return reply(w, http.StatusOK, response)
}

// markMoves returns the transaction that marks those of the tasks that still run.
func markMoves(snap *cluster.Snapshot, moves []orchestrator.Move) *cluster.Txn {
	txn := &cluster.Txn{Time: time.Now()}
	for _, m := range moves {
		if m.Task = snap.Task(m.Task.ID); m.Task != nil && m.Task.Running() {
			txn.Changes = append(txn.Changes, m.Change())
		}
	}
	return txn
}
