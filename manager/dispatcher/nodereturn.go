package dispatcher

import (
	"context"
	"errors"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// resumeAttempts limits how often a node's return is proposed with the tasks that continue. After that they restart.
const resumeAttempts = 3

// storeReturn stores the change that marks the node as Ready. If the node was Down, those of its running tasks continue
// that have not been replaced.
func (s *session) storeReturn(ctx context.Context, ready cluster.Change, running []string) error {
	store := s.d.cfg.Store
	for attempt := 0; ; attempt++ {
		var resume []cluster.Change
		if attempt < resumeAttempts {
			resume = orchestrator.Resume(store.Snapshot(), s.nodeID, running)
		}
		_, err := store.Propose(ctx, &cluster.Txn{Time: time.Now(), Changes: append([]cluster.Change{ready}, resume...)})
		switch {
		case len(resume) == 0:
			return err
		case err == nil:
			s.d.cfg.Logger.Info("returned node keeps its tasks", "node", s.nodeID)
			return nil
		case !cluster.Retryable(err) && !errors.Is(err, cluster.ErrNotExist):
			return err
		}
	}
}
