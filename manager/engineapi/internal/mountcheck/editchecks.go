package mountcheck

import (
	"context"
	"net/http"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// A seed is the set of project files that fills a volume. An edit is a change to those files that a later deployment
// applies to the existing volume. An obstacle is a node's reason for not applying an edit.

// deployedSeeds returns the ids of the seeds that the named services mount, by volume name.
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

// checkEdits asks a node whether the seeds in req can be applied to its volumes, and adds the results to out. It adds
// nothing if the node does not respond.
func checkEdits(
	ctx context.Context, dial nodecall.Dial, n *cluster.Node, req api.SourcesRequest, out *api.NodeSources,
) {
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
