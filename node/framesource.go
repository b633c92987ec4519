package node

import (
	"context"

	"github.com/miniswarm/miniswarm/manager/engineapi"
	"github.com/miniswarm/miniswarm/simulate"
)

var _ engineapi.FrameSource = control{}

// Frames implements engineapi.FrameSource.
func (c control) Frames(ctx context.Context, replayable bool) (<-chan simulate.Frame, error) {
	return c.lm.manager.Frames(ctx, replayable)
}

// LogIndexes implements engineapi.FrameSource.
func (c control) LogIndexes(ctx context.Context) (map[uint64]uint64, error) {
	return c.lm.store.LogIndexes(ctx)
}
