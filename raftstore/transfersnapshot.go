package raftstore

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// A follower that is too far behind for the log gets a snapshot from the leader. These methods are the transport's
// callbacks ([Local]) on both sides: the leader opens the file and learns the result, and the follower stores the file
// before raft sees the message that announces it.

// OpenSnapshot implements [Local].
func (s *Store) OpenSnapshot(index uint64) (SnapshotSource, error) {
	s.snapshotMu.Lock()
	defer s.snapshotMu.Unlock()
	snap, err := s.storage.MemoryStorage.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("read the last snapshot: %w", err)
	}
	if have := snap.GetMetadata().GetIndex(); have != index {
		return nil, fmt.Errorf("the snapshot at index %d was replaced by a newer one at index %d",
			index, have)
	}
	return s.disk.OpenSnapshot(snap.GetMetadata().GetTerm(), index)
}

// SnapshotSent implements [Local].
func (s *Store) SnapshotSent(raftID uint64, err error) {
	s.snapshotsSending.Add(-1)
	known, _ := s.sendFailures.LoadOrStore(raftID, &pacing.Failure{})
	failure := known.(*pacing.Failure)
	if err == nil {
		failure.Recovered(s.cfg.Now())
	} else if log, since := failure.Failed(s.cfg.Now(), ""); log {
		todo := "this leader tries again; if this persists, run 'miniswarm doctor' here and on the manager in node="
		m, ok := s.view.membership().member(raftID)
		if !ok {
			todo = "nothing: that manager was just demoted or removed"
		}
		s.log.Warn("cannot send cluster data to manager",
			"member", hexID(raftID), "node", m.NodeID, "since", since, "err", err, "todo", todo)
	}
	status := raft.SnapshotFinish
	if err != nil {
		status = raft.SnapshotFailure
	}
	s.inbox.call(func(l *loop) { l.node.ReportSnapshot(raftID, status) })
}

// ReceiveSnapshot implements [Local].
func (s *Store) ReceiveSnapshot(m *raftpb.Message, next func() ([]byte, error)) error {
	meta := m.GetSnapshot().GetMetadata()
	if m.GetType() != raftpb.MsgSnap || meta.GetIndex() == 0 || m.GetTo() != s.self {
		return errors.New("receive snapshot: the first message does not announce a snapshot for this member")
	}
	if s.snapshotIndex() >= meta.GetIndex() {
		return s.Receive(m) // raft responds that it needs no snapshot
	}
	f, err := s.disk.CreateSnapshot(meta.GetTerm(), meta.GetIndex())
	if err != nil {
		return fmt.Errorf("receive snapshot: %w", err)
	}
	if err := f.PutAll(next); err != nil {
		return errors.Join(fmt.Errorf("receive snapshot at index %d: %w", meta.GetIndex(), err), f.Abort())
	}
	if err := f.Commit(); err != nil {
		return fmt.Errorf("receive snapshot: %w", err)
	}
	return s.Receive(m)
}
