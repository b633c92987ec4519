package fullbackup

import (
	"context"
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// findFacts asks the nodes for what the state does not say. Without a response, the plan assumes that a path has data.
func (r *run) findFacts(ctx context.Context, snap *cluster.Snapshot) (contents.Facts, error) {
	images, paths := contents.Questions(snap)
	var declared map[string][]string
	err := r.whenReachable(ctx, anyManager, func() (err error) {
		declared, err = daemonclient.ImageVolumes(ctx, r.cl, images)
		return err
	})
	if err != nil {
		return contents.Facts{}, fmt.Errorf("cannot list the anonymous volumes that images declare: %w", err)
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
	return facts, nil
}
