package mountcheck

import (
	"context"
	"net/http"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// deployedSeeds returns the seeds that services mount, by volume. A seed has the project files that fill a volume.
func deployedSeeds(snap *cluster.Snapshot, services []string) map[string]string {
	seeds := make(map[string]string)
	for _, name := range services {
		svc := snap.ServiceNamed(name)
		if svc == nil || svc.Spec.TaskTemplate.ContainerSpec == nil {
			continue
		}
		for _, m := range svc.Spec.TaskTemplate.ContainerSpec.Mounts {
			if id, _ := cluster.Seed(m); id != "" {
				seeds[m.Source] = id
			}
		}
	}
	return seeds
}

// checkEdits adds to out what a node says about the seeds of its volumes. It adds nothing if the node does not respond.
func checkEdits(
	ctx context.Context, dial nodecall.Dial, n *cluster.Node, req api.SourcesRequest, out *api.NodeSources,
) {
	if n.FeatureLevel() < cluster.FeatureWithheldEdits.Level {
		out.Obstacles, _ = nodecall.Ask[map[string]string](
			ctx, dial, n.ID, http.MethodPost, "/seed-obstacles", req.Seeds)
		return
	}
	requests := make(map[string]api.EditRequest)
	for _, name := range out.Volumes {
		if id, ok := req.Seeds[name]; ok {
			requests[name] = api.EditRequest{Seed: id, Listing: req.Listings[name], Deployed: len(req.SeedsOf) > 0}
		}
	}
	out.Edits, _ = nodecall.Ask[map[string]api.EditCheck](ctx, dial, n.ID, http.MethodPost, "/edit-checks", requests)
	out.Obstacles = make(map[string]string)
	for name, check := range out.Edits {
		out.Obstacles[name] = check.Obstacle
	}
}
