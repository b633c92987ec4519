package imagecheck

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// Volumes returns the volumes that images declare. It asks the nodes until each image is known.
func Volumes(ctx context.Context, c Manager, images []string) map[string][]string {
	snap, _, _ := c.Stale() // the leader has every push that a client can know of
	ctx, cancel := context.WithTimeout(ctx, imageCheckTimeout)
	defer cancel()
	var mu sync.Mutex
	known := make(map[string][]string) // guarded by mu
	for _, ref := range images {
		if img, _ := storedimages.Find(snap, ref); img != nil && c.Images() != nil {
			if paths, err := c.Images().Volumes(ctx, img); err == nil {
				known[ref] = paths
			}
		}
	}
	isKnown := func(ref string) bool { _, ok := known[ref]; return ok }
	images = slices.DeleteFunc(images, isKnown)
	var g errgroup.Group
	g.SetLimit(imageQueries)
	for n := range snap.Nodes() {
		if n.Status.State != swarm.NodeStateReady || len(images) == 0 || ctx.Err() != nil {
			continue
		}
		g.Go(func() error {
			has, err := nodecall.Ask[map[string][]string](ctx, c.Dial, n.ID, http.MethodPost, "/image-volumes", images)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(known, has)
			if !slices.ContainsFunc(images, func(ref string) bool { return !isKnown(ref) }) {
				cancel()
			}
			return err
		})
	}
	_ = g.Wait() // a node that does not respond has no image
	return known
}
