package fullbackup

import (
	"context"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// findFacts asks the nodes for what the state does not say. Without a response, the plan assumes that a path has data.
func (r *run) findFacts(ctx context.Context, snap *cluster.Snapshot) contents.Facts {
	images, paths := contents.Questions(snap)
	declared, err := daemonclient.ImageVolumes(ctx, r.cl, images)
	if err != nil {
		r.result.Unsaved = append(r.result.Unsaved, archive.Omission{
			What: "any anonymous volumes that images declare", Why: "cannot list them: " + reason(err),
		})
	}
	facts := contents.Facts{Declared: declared, Written: map[string][]string{}}
	for s := range snap.Services() {
		if len(facts.ReplicaPaths(s)) == 0 {
			continue
		}
		if written, err := daemonclient.Read[[]string](ctx, r.cl, api.AnonymousData, nil, s.ID); err == nil {
			facts.Written[s.ID] = written
		}
	}
	if len(paths) > 0 {
		response, _ := daemonclient.BindSources(ctx, r.cl, api.SourcesRequest{Paths: paths})
		facts.Nodes = response.Nodes
	}
	return facts
}
