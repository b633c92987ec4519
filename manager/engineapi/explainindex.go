package engineapi

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/explain"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

const (
	// indexedTasks is the size of a cluster from which on reading all its tasks makes "service explain" slow.
	indexedTasks = 10_000
	// indexPause is the pause between two looks at the size, and after a watch that has lagged.
	indexPause = 5 * time.Second
)

// explainIndex speeds up 'service explain' with an index that follows the store's changes, so that a request need not
// read all tasks. It is nil unless this manager leads a large cluster.
type explainIndex struct{ atomic.Pointer[explain.Index] }

// maintain keeps the index while this manager leads a large cluster, until ctx ends.
func (x *explainIndex) maintain(ctx context.Context, local Local) {
	for {
		if !pacing.WaitForBeat(ctx, indexPause) {
			return
		}
		if c, err := local.Control(); err == nil && needsIndex(c) {
			x.follow(ctx, c)
		}
	}
}

func needsIndex(c Manager) bool {
	snap, _, _ := c.Stale()
	if snap.Len(cluster.KindTask) < indexedTasks {
		return false
	}
	self, _, _ := c.Leader()
	return self
}

func (x *explainIndex) follow(ctx context.Context, c Manager) {
	start, changes, stop := c.Watch()
	defer stop()
	index := explain.NewIndex(start)
	x.Store(index)
	defer x.Store(nil)
	tick := time.NewTicker(indexPause)
	defer tick.Stop()
	for goOn := true; goOn; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			goOn = needsIndex(c)
		case batch, ok := <-changes:
			index.Observe(batch)
			goOn = ok
		}
	}
}
