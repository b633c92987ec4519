package volumehost

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// A claim is a request's shared or exclusive lock on a volume. A conflicting request waits for a short operation.
// During a long one (a transfer, export or import) it is refused as busy, unless it belongs to the same transfer: then
// it cancels the earlier request and takes over.

// maxDiscarded ids are remembered. A late request is never older than its session, so few are needed.
const maxDiscarded = 256

var errReplaced = errors.New("a later request of the same transfer has taken over")

// claims is the node's table of volume locks.
type claims struct {
	mu        sync.Mutex
	held      []*claim // guarded by mu
	discarded []string // guarded by mu; volume and id
}

type claim struct {
	req    volumecopy.Request
	alone  bool
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   chan struct{}
}

// isLongRunning reports whether a long operation holds the claim, and has not been canceled.
func (c *claim) isLongRunning() bool {
	long := []volumecopy.Op{volumecopy.OpSource, volumecopy.OpTarget, volumecopy.OpExport, volumecopy.OpImport}
	return c.ctx.Err() == nil && slices.Contains(long, c.req.Op)
}

// take waits for short requests, and ends earlier conversations of the same transfer. The returned context ends when
// the claim is taken away in turn.
func (cs *claims) take(
	ctx context.Context, req volumecopy.Request, alone bool,
) (_ context.Context, release func(), err error) {
	c := &claim{req: req, alone: alone, done: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	for {
		other, err := cs.try(c)
		if err != nil {
			c.cancel(nil)
			return nil, nil, err
		}
		if other == nil {
			return c.ctx, func() { cs.release(c) }, nil
		}
		select {
		case <-other.done:
		case <-ctx.Done():
			return nil, nil, context.Cause(ctx)
		}
	}
}

// try takes the claim, or returns one to wait for.
func (cs *claims) try(c *claim) (*claim, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c.req.Op != volumecopy.OpDiscard && slices.Contains(cs.discarded, c.req.Volume+"/"+c.req.ID) {
		return nil, volumecopy.Refuse(volumecopy.Discarded, "the transfer of volume %s was canceled", c.req.Volume)
	}
	for _, other := range cs.held {
		same := c.req.ID != "" && c.req.ID == other.req.ID
		switch {
		case other.req.Volume != c.req.Volume, !same && !c.alone && !other.alone:
			continue
		case other.isLongRunning() && same:
			other.cancel(errReplaced)
		case other.isLongRunning():
			return nil, volumecopy.Refuse(volumecopy.Busy,
				"volume %s is being copied, exported or imported on the node; try again when that has finished", c.req.Volume)
		}
		return other, nil
	}
	cs.held = append(cs.held, c)
	return nil, nil
}

func (cs *claims) release(c *claim) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.held = slices.DeleteFunc(cs.held, func(other *claim) bool { return other == c })
	c.cancel(nil)
	close(c.done)
}

// fence refuses all later requests of a transfer.
func (cs *claims) fence(volume, id string) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if id != "" {
		cs.discarded = append(cs.discarded[max(0, len(cs.discarded)+1-maxDiscarded):], volume+"/"+id)
	}
}
