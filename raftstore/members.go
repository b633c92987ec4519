package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// membership is the list of members. Values are replaced, never modified.
type membership struct {
	// members are in the order of their raft ids.
	members []protocol.Member
	// removed are the raft ids of former members.
	removed []uint64
}

// member returns the member with that raft id.
func (m *membership) member(id uint64) (protocol.Member, bool) {
	for _, o := range m.members {
		if o.RaftID == id {
			return o, true
		}
	}
	return protocol.Member{}, false
}

// name returns the node id of a member for the log, or its raft id if the member is unknown.
func (m *membership) name(id uint64) string {
	if id == 0 {
		return "none"
	}
	if o, ok := m.member(id); ok {
		return o.NodeID
	}
	return hexID(id)
}

// AddMember adds a member to the group; m needs NodeID and Addr. It works on the leader only. The result has the raft
// id with which the new member must open its store.
//
// The new member is a learner, which does not vote, until it has caught up; then the leader makes it a voter. A node
// that is a member already keeps its raft id and gets the new address.
func (s *Store) AddMember(ctx context.Context, m protocol.Member) (protocol.Member, error) {
	if m.NodeID == "" || m.Addr == "" {
		return m, fmt.Errorf("add member: node id %q and address %q must both be set; %w", m.NodeID, m.Addr, errBug)
	}
	members := s.view.membership().members
	if i := slices.IndexFunc(members, func(o protocol.Member) bool { return o.NodeID == m.NodeID }); i >= 0 {
		known := members[i]
		if known.Addr != m.Addr {
			if err := s.UpdateMemberAddr(ctx, known.RaftID, m.Addr); err != nil {
				return m, err
			}
			known.Addr = m.Addr
		}
		return known, nil
	}
	m.RaftID, m.Learner = newRaftID(), true
	check := func(l *loop) error {
		for _, o := range l.s.view.membership().members {
			if o.NodeID == m.NodeID || o.RaftID == m.RaftID {
				return fmt.Errorf("node %s is already becoming a manager: two of its requests overlapped, "+
					"which is unlikely to happen again", m.NodeID)
			}
		}
		return nil
	}
	if err := s.changeMember(ctx, confAdd, m, check); err != nil {
		return m, fmt.Errorf("make node %s a manager: %w", m.NodeID, err)
	}
	return m, nil
}

// RemoveMember removes a member for good: its raft id is never used again, and the member is told so when it next
// connects. It works on the leader only. It returns [ErrQuorum] if too few of the other members respond now
// ([Store.RollCall]).
//
// A leader cannot remove itself. It transfers leadership instead and returns an [*ErrNotLeader], so that the caller
// repeats the request at the new leader.
func (s *Store) RemoveMember(ctx context.Context, raftID uint64) error {
	if raftID == s.self {
		if err := s.view.notLeader(); err != nil {
			return err
		}
		if len(s.voters()) < 2 {
			return fmt.Errorf("remove the manager: %w", ErrQuorum)
		}
		if err := s.TransferLeadership(ctx, 0); errors.Is(err, ErrNoMember) {
			// No other voter is reachable. Callers would take ErrNoMember to mean that the member is removed.
			return fmt.Errorf("remove the manager: %w", ErrQuorum)
		} else if err != nil {
			return err
		}
		if err := s.view.notLeader(); err != nil {
			return err
		}
		return &ErrNotLeader{}
	}
	if err := s.RollCall(ctx); err != nil {
		return fmt.Errorf("remove the manager: %w", err)
	}
	check := func(l *loop) error { return l.checkRemoval(raftID) }
	m, _ := s.view.membership().member(raftID)
	m.RaftID = raftID
	if err := s.changeMember(ctx, confRemove, m, check); err != nil {
		return fmt.Errorf("remove the manager: %w", err)
	}
	return nil
}

// checkRemoval applies Swarm's rule (swarm-semantics.md, 7.3): the reachable members without the removed one must be a
// majority of the group that remains.
func (l *loop) checkRemoval(raftID uint64) error {
	m, ok := l.s.view.membership().member(raftID)
	if !ok {
		return ErrNoMember
	}
	if m.Learner {
		return nil
	}
	voters := l.s.voters()
	reachable := 0
	for _, id := range voters {
		if id != raftID && l.isReachable(id) {
			reachable++
		}
	}
	if reachable < (len(voters)-1)/2+1 {
		return ErrQuorum
	}
	return nil
}

func (s *Store) voters() (ids []uint64) {
	for _, m := range s.view.membership().members {
		if !m.Learner {
			ids = append(ids, m.RaftID)
		}
	}
	return ids
}

// UpdateMemberAddr changes the address at which the others reach a member. It works on the leader only.
func (s *Store) UpdateMemberAddr(ctx context.Context, raftID uint64, addr string) error {
	m, ok := s.view.membership().member(raftID)
	if !ok {
		return fmt.Errorf("change the manager's address: %w", errJustRemoved)
	}
	m.Addr = addr
	check := func(l *loop) error {
		switch now, ok := l.s.view.membership().member(raftID); {
		case !ok:
			return errJustRemoved
		case now.Learner != m.Learner:
			return joinedMeanwhileError{}
		}
		return nil
	}
	if err := s.changeMember(ctx, confAddress, m, check); err != nil {
		return fmt.Errorf("change the manager's address: %w", err)
	}
	return nil
}
