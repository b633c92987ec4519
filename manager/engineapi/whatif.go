package engineapi

import (
	"context"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/simulate"
)

// ApplyPlan changes the services of a simulated world, with the defaults and the checks of the API. The world takes
// over the specs in req.
func ApplyPlan(w *simulate.World, req *PlanRequest) error { return dryrun.ApplyTo(w, req) }

// plannedNode is an element of the body of POST /miniswarm/plan/nodes. Without a spec, the node is removed.
type plannedNode struct {
	ID    string
	Spec  *swarm.NodeSpec
	Force bool
}

// dryRunNodes tells what a change of nodes would do. Nothing is stored.
func (s *Server) dryRunNodes(c Control, w http.ResponseWriter, r *http.Request) error {
	var req struct{ Nodes []plannedNode }
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return err
	}
	done, err := s.startDryRun(r.Context())
	if err != nil {
		return err
	}
	defer done()
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	if err := checkDryRunSize(uint64(snap.Len(cluster.KindTask))); err != nil {
		return err
	}
	sim := dryrun.New(snap, time.Now())
	for _, p := range req.Nodes {
		if err := p.apply(r.Context(), c, sim.World); err != nil {
			return err
		}
	}
	steps := 0
	answer := sim.RunNodes(func() bool {
		steps++
		return steps <= maxDryRunSteps && r.Context().Err() == nil
	})
	if err := r.Context().Err(); err != nil {
		return dryRunInterrupted(steps, err)
	}
	httpapi.WriteJSON(w, http.StatusOK, answer)
	return nil
}

// apply makes the change in a world, and refuses what the real request would refuse.
func (p plannedNode) apply(ctx context.Context, c Control, w *simulate.World) error {
	n, err := objects.Find[*cluster.Node](w.Snapshot(), cluster.KindNode, p.ID)
	if err != nil {
		return err
	}
	if p.Spec == nil {
		if err := checkRemoval(c, n, p.Force); err != nil {
			return err
		}
		return w.Commit(simulate.NodeRemoval(w.Snapshot(), n, w.Now())...)
	}
	if err := validateNode(*p.Spec); err != nil {
		return err
	}
	if p.Spec.Role == swarm.NodeRoleWorker && n.Spec.Role == swarm.NodeRoleManager {
		if err := retryQuorumErrors(ctx, func() error { return checkDemotion(ctx, c, w.Snapshot(), n) }); err != nil {
			return err
		}
	}
	return w.UpdateNodes(func(spec *swarm.NodeSpec) { *spec = *p.Spec }, n)
}
