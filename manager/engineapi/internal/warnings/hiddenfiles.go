package warnings

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/image/hiddenfiles"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
)

// Docker Engine copies an image's files only into an empty volume, so an existing volume hides the files that a new
// image has changed. This file warns of that: the leader compares the two images, and the nodes check their volumes.

// layersTimeout limits the comparison of two images, for which a deployment waits.
const layersTimeout = 5 * time.Second

// hiddenFileWarnings returns the names of the nodes, by message, whose volumes hide files that the last update of a
// service has changed in its image.
func hiddenFileWarnings(
	ctx context.Context, c Manager, snap *cluster.Snapshot, svc *cluster.Service,
) map[string][]string {
	files, err := changedFiles(ctx, c, snap, svc)
	if err != nil || len(files) == 0 {
		return nil // the update has succeeded all the same
	}
	ctx, cancel := context.WithTimeout(ctx, warningsTimeout)
	defer cancel()
	var mu sync.Mutex
	nodes := make(map[string][]string) // guarded by mu
	var g errgroup.Group
	g.SetLimit(warningQueries)
	for _, id := range nodesRunning(snap, svc) {
		g.Go(func() error {
			messages, err := nodecall.Ask[[]string](ctx, c.Dial, id, http.MethodPost, hiddenfiles.Path, files)
			mu.Lock()
			defer mu.Unlock()
			for _, m := range messages {
				nodes[m] = append(nodes[m], snap.NodeName(id))
			}
			return err
		})
	}
	_ = g.Wait() // see warningsTimeout
	return nodes
}

// changedFiles compares a service's image with its previous one, if the cluster stores both.
func changedFiles(
	ctx context.Context, c Manager, snap *cluster.Snapshot, svc *cluster.Service,
) ([]hiddenfiles.File, error) {
	container, store := svc.Spec.TaskTemplate.ContainerSpec, c.Images()
	if svc.PreviousSpec == nil || container == nil || store == nil ||
		!slices.ContainsFunc(container.Mounts, hiddenfiles.FilledFromImage) {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, layersTimeout)
	defer cancel()
	var layers [2][]cluster.Blob
	for i, spec := range []swarm.ServiceSpec{*svc.PreviousSpec, svc.Spec} {
		id, _ := cluster.StoredImage(imagecheck.ImageOf(spec))
		img := snap.Image(id)
		if img == nil {
			return nil, nil
		}
		var err error
		if layers[i], err = store.Layers(ctx, img); err != nil {
			return nil, err
		}
	}
	return hiddenfiles.Changed(ctx, store.OpenLayer, layers[0], layers[1], container.Mounts)
}
