package raftstore

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// The methods in this file and in transfersnapshot.go implement [Local], the callbacks through which the transport
// delivers other managers' Raft messages and reports on connections. Most work goes to the raft loop's inbox.

// Member implements [Local].
func (s *Store) Member() protocol.Member {
	if m, ok := s.view.membership().member(s.self); ok && m.Addr == s.cfg.Addr {
		return m
	}
	return protocol.Member{RaftID: s.self, NodeID: s.cfg.NodeID, Addr: s.cfg.Addr}
}

// Epoch implements [Local]. The epoch rises with each recovery from a lost quorum or a backup.
func (s *Store) Epoch() (epoch uint64, known bool) {
	if c := s.Snapshot().Cluster(); c != nil {
		return c.Epoch, true
	}
	return 0, false
}

// Boot implements [Local]. It returns the random number that identifies this run of the member.
func (s *Store) Boot() uint64 { return s.boot }

// Receive implements [Local].
func (s *Store) Receive(m *raftpb.Message) error {
	if m.GetTo() != s.self {
		return nil // for another member that had this address before
	}
	if slices.Contains(s.view.membership().removed, m.GetFrom()) {
		return ErrRemoved
	}
	s.inbox.put(func(in *inboxItems) {
		if len(in.remote) < maxInboxMessages {
			in.remote = append(in.remote, m)
		}
	})
	return nil
}

// Unreachable implements [Local].
func (s *Store) Unreachable(raftID uint64) {
	s.inbox.call(func(l *loop) { l.node.ReportUnreachable(raftID) })
}

// Gone implements [Local]. The peer's process has probably exited, so an election may begin early.
func (s *Store) Gone(raftID uint64) {
	s.inbox.call(func(l *loop) { l.peerGone(raftID) })
}

// Removed implements [Local]. A peer says that this member has left the group, so the store stops.
func (s *Store) Removed() { s.fail(ErrRemoved) }
