package engineapi

import (
	"net/http"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
)

// pullDrainImages simulates a drain, and makes the nodes that would take over replicas pull their images. Pulling
// images and measuring volumes can exceed the usual request timeout.
func (s *Server) pullDrainImages(c Manager, w http.ResponseWriter, r *http.Request, req api.PlannedNode) error {
	ctx := r.Context()
	var pulls []imagecheck.Pull
	err := s.simulations.run(ctx, c, func(snap *cluster.Snapshot) error {
		sim, err := newDryRun(snap, 0)
		if err != nil {
			return err
		}
		if err := applyToNode(ctx, c, sim.World, req); err != nil {
			return err
		}
		steps := 0
		sim.RunNodes(func() bool {
			steps++
			return steps <= maxDryRunSteps && ctx.Err() == nil
		})
		pulls = imagecheck.PullsForDrain(snap, sim.World.Snapshot(), req.ID)
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, imagecheck.PullAll(ctx, c.Dial, pulls))
}
