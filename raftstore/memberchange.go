package raftstore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// This file adds, promotes and removes Raft members (managers) through configuration changes in the log, one at a time.
// A new member is a non-voting learner until it has caught up. Methods of loop run in the raft loop's goroutine; Store
// methods reach it through the inbox. Boot identifies one run of a member, and Seq a proposal within that run.

// confKind is the kind of a membership change.
type confKind string

const (
	confAdd     confKind = "add"     // as a learner
	confPromote confKind = "promote" // from learner to voter
	confRemove  confKind = "remove"
	confAddress confKind = "address"
)

// confChange describes a membership change in the log, in addition to raft's own description.
type confChange struct {
	Boot, Seq uint64 // of the proposal
	Kind      confKind
	Member    protocol.Member
}

// raftChange returns the change as raft describes it, with c inside.
func (c confChange) raftChange() *raftpb.ConfChange {
	context, _ := json.Marshal(c) // strings, numbers and booleans cannot fail
	typ := map[confKind]raftpb.ConfChangeType{
		confAdd:     raftpb.ConfChangeAddLearnerNode,
		confPromote: raftpb.ConfChangeAddNode,
		confRemove:  raftpb.ConfChangeRemoveNode,
		confAddress: raftpb.ConfChangeUpdateNode,
	}[c.Kind]
	return &raftpb.ConfChange{Type: typ.Enum(), NodeId: proto.Uint64(c.Member.RaftID), Context: context}
}

func decodeConf(e *raftpb.Entry) (*raftpb.ConfChange, confChange, error) {
	var change confChange
	if e.GetType() != raftpb.EntryConfChange {
		return nil, change, codec.VersionErrorf("unknown type %s of membership change: "+
			"written by a newer version of miniswarm; upgrade miniswarm on this machine", e.GetType())
	}
	cc := &raftpb.ConfChange{}
	if err := proto.Unmarshal(e.Data, cc); err != nil {
		return nil, change, fmt.Errorf("decode membership change: %w", err)
	}
	if err := json.Unmarshal(cc.Context, &change); err != nil {
		return nil, change, fmt.Errorf("decode membership change: %w", err)
	}
	return cc, change, nil
}

// apply changes members and returns the former members after the change.
func (c confChange) apply(members map[uint64]protocol.Member, removed []uint64) []uint64 {
	id := c.Member.RaftID
	if c.Kind != confRemove {
		members[id] = c.Member
		return removed
	}
	delete(members, id)
	return appendRemoved(removed, id)
}

// appendRemoved adds raft ids to those of former members. It drops the oldest ones beyond maxRemovedMembers.
func appendRemoved(removed []uint64, ids ...uint64) []uint64 {
	removed = slices.Concat(removed, ids)
	return removed[max(len(removed)-maxRemovedMembers, 0):]
}

// confState returns the members as raft describes them.
func confState(members []protocol.Member) *raftpb.ConfState {
	cs := raftpb.EnsureConfState(nil)
	for _, m := range members {
		if m.Learner {
			cs.Learners = append(cs.Learners, m.RaftID)
		} else {
			cs.Voters = append(cs.Voters, m.RaftID)
		}
	}
	slices.Sort(cs.Voters)
	slices.Sort(cs.Learners)
	return cs
}

// confRequest asks the raft loop to propose a membership change. check runs in the loop, just before the proposal, and
// can refuse the change.
type confRequest struct {
	change confChange
	check  func(*loop) error
	p      *proposal
}

func (c *confRequest) end(err error) { c.p.end(proposalResult{err: err}) }

func (s *Store) changeMember(ctx context.Context, kind confKind, m protocol.Member, check func(*loop) error) error {
	if err := s.view.notLeader(); err != nil {
		return err
	}
	p := &proposal{seq: s.seq.Add(1), done: make(chan proposalResult, 1)}
	c := &confRequest{change: confChange{s.boot, p.seq, kind, m}, check: check, p: p}
	if !s.inbox.put(func(in *inboxItems) { in.confs = append(in.confs, c) }) {
		return ErrStopped
	}
	select {
	case r := <-p.done:
		return r.err
	case <-ctx.Done():
		return fmt.Errorf("the change is not confirmed yet, but may still happen: %w", causeOf(ctx))
	case <-s.done:
		return ErrStopped
	}
}

// changeMembers proposes the next membership change if none is in progress.
func (l *loop) changeMembers() {
	for len(l.confs) > 0 && !l.confPending {
		c := l.confs[0]
		if !l.role.leads || l.stopAt > 0 {
			l.confs = l.confs[1:]
			err := l.s.view.notLeader()
			if err == nil {
				err = &ErrNotLeader{}
			}
			c.end(err)
			continue
		}
		if !l.caughtUp {
			return
		}
		l.confs = l.confs[1:]
		if err := l.proposeConf(c); err != nil {
			c.end(err)
		}
	}
}

func (l *loop) proposeConf(c *confRequest) error {
	if err := c.check(l); err != nil {
		return err
	}
	cc := c.change.raftChange()
	l.s.pending.add([]*proposal{c.p})
	if err := l.node.ProposeConfChange(cc); err != nil {
		l.s.pending.take(c.p.seq)
		return &ErrNotLeader{} // leadership is being transferred
	}
	l.confPending = true
	return nil
}

// applyConfToRaft tells raft, in the loop's goroutine, that a membership change is applied.
func (s *Store) applyConfToRaft(cc *raftpb.ConfChange) (*raftpb.ConfState, error) {
	done := make(chan *raftpb.ConfState, 1)
	if !s.inbox.call(func(l *loop) { done <- l.node.ApplyConfChange(cc) }) {
		return nil, ErrStopped
	}
	select {
	case conf := <-done:
		return conf, nil
	case <-s.loopDone:
		return nil, ErrStopped
	}
}

// promote makes a learner that has caught up a voter, one at a time.
func (l *loop) promote() {
	if l.confPending || len(l.confs) > 0 || !l.caughtUp || l.stopAt > 0 {
		return
	}
	committed := l.s.committed.Load()
	var ready uint64
	l.node.WithProgress(func(id uint64, typ raft.ProgressType, pr tracker.Progress) {
		caughtUp := pr.State == tracker.StateReplicate && pr.Match+promoteWithin >= committed
		if typ == raft.ProgressTypeLearner && caughtUp && l.isReachable(id) {
			ready = id
		}
	})
	m, ok := l.s.view.membership().member(ready)
	if !ok || !m.Learner {
		return
	}
	m.Learner = false
	p := &proposal{seq: l.s.seq.Add(1), done: make(chan proposalResult, 1)}
	l.confs = append(l.confs, &confRequest{
		change: confChange{l.s.boot, p.seq, confPromote, m},
		check:  func(*loop) error { return nil },
		p:      p,
	})
}
