package raftstore

import (
	"context"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// LogIndexes returns the last entry that each member's log is known to have, by raft id. Only the leader knows that,
// and only of the members that have responded in its term; the others have 0.
func (s *Store) LogIndexes(ctx context.Context) (map[uint64]uint64, error) {
	done := make(chan map[uint64]uint64, 1)
	if !s.inbox.call(func(l *loop) {
		indexes := make(map[uint64]uint64)
		l.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) { indexes[id] = pr.Match })
		done <- indexes
	}) {
		return nil, ErrStopped
	}
	select {
	case indexes := <-done:
		return indexes, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("read the log indexes of the managers: %w", context.Cause(ctx))
	case <-s.loopDone:
		return nil, ErrStopped
	}
}
