package engineapi

import (
	"context"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/eventstream"
)

// watchRetry is the pause before the next attempt to watch the cluster.
const watchRetry = pacing.BaseBeat

// Run publishes the events of the cluster while this node is a manager, until ctx ends. Without Run, /events has only
// the events of the engine, and the audit log is stored only when it is read.
func (s *Server) Run(ctx context.Context) error {
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() { s.explainIndex.maintain(ctx, s.cfg.Local) })
	others.Go(func() { s.auditLog.Run(ctx, s.cfg.Logger) })
	for {
		if c, err := s.cfg.Local.Control(); err == nil {
			s.publishChanges(ctx, c)
		}
		if !pacing.WaitForBeat(ctx, watchRetry) {
			return context.Cause(ctx)
		}
	}
}

// publishChanges publishes the changes of the cluster until the watch ends.
func (s *Server) publishChanges(ctx context.Context, c Manager) {
	_, changes, stop := c.Watch()
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case batch, ok := <-changes:
			if !ok {
				return
			}
			for i := range batch {
				s.nodeVersions.observeEvent(&batch[i])
				if m, ok := eventstream.MessageFor(&batch[i], time.Now()); ok {
					s.events.Publish(m)
				}
			}
		}
	}
}
