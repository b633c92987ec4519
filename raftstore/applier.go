package raftstore

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
	"github.com/miniswarm/miniswarm/raftstore/internal/disk"
)

// applyWork is one request to the applier. Only the fields of one group are set.
type applyWork struct {
	// m has committed entries.
	m *raftpb.Message

	// restore is a snapshot from the leader, which replaces the tables. restored is closed afterwards.
	restore  *raftpb.SnapshotMetadata
	restored chan struct{}

	// snapshotWritten is the result of writing a snapshot of this member.
	snapshotWritten *snapshotResult
	// snapshotWanted asks for a snapshot now.
	snapshotWanted bool
	// snapshotWaiter waits for a snapshot at a certain index or a later one, which is taken if there is none.
	snapshotWaiter *snapshotWaiter
}

// applier owns the tables. It applies committed entries in order and publishes the result, a batch at a time. It takes
// an immutable snapshot of the tables only when a reader asks for one: each makes the next writes copy what they touch,
// which a bulk change without readers need not pay for.
type applier struct {
	s *Store

	mu    sync.Mutex // guards state: held for each transaction, and by readers while they take a snapshot
	state *cluster.State

	members     map[uint64]protocol.Member
	removed     []uint64
	conf        *raftpb.ConfState
	index, term uint64 // of the last applied entry
	pool        *codec.InternPool
	published   *membership // nil after a change of members

	// These are delivered when the batch is published.
	events    []cluster.Event
	results   []finishedProposal
	responses []*raftpb.Message

	snapshots       snapshotPolicy
	snapshotWaiters []*snapshotWaiter
	// selfRemoved is true when this member's own removal was applied.
	selfRemoved bool
	// halted is true when the raft loop has ended and the next entry is a membership change, which raft cannot confirm
	// any more. That entry and all later ones are applied after the next start.
	halted bool
}

type finishedProposal struct {
	p *proposal
	r proposalResult
}

// publishAfter limits a batch, so that the first writers in it do not wait for a long log.
const publishAfter = 512

func newApplier(s *Store, state *cluster.State, meta codec.SnapshotMeta, conf *raftpb.ConfState) *applier {
	a := &applier{s: s, pool: codec.NewInternPool()}
	a.reset(state, meta, conf)
	return a
}

// reset replaces everything by the content of a snapshot.
func (a *applier) reset(state *cluster.State, meta codec.SnapshotMeta, conf *raftpb.ConfState) {
	a.state, a.conf, a.index, a.term, a.removed = state, conf, meta.Index, meta.Term, meta.Removed
	a.members, a.published = map[uint64]protocol.Member{}, nil
	for _, m := range meta.Members {
		a.members[m.RaftID] = m
	}
	a.applySettings(state.Snapshot().Cluster())
	a.snapshots.begin()
}

// snapshot returns the present tables. It may be called from any goroutine.
func (a *applier) snapshot() *cluster.Snapshot {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.Snapshot()
}

// membership returns the members as an immutable value. The value is the same until the members change.
func (a *applier) membership() *membership {
	if a.published == nil {
		a.published = &membership{removed: slices.Clone(a.removed)}
		for _, id := range slices.Sorted(maps.Keys(a.members)) {
			a.published.members = append(a.published.members, a.members[id])
		}
	}
	return a.published
}

// runApplier is the applier's goroutine.
func (s *Store) runApplier() {
	a := s.applier
	defer close(s.appliesDone)
	defer a.snapshots.wait()
	for {
		select {
		case <-s.applies.wake:
		case <-s.failed:
			return
		case <-s.loopDone:
		}
		if err := a.run(s.applies.take()); err != nil {
			s.fail(err)
			return
		}
		select {
		case <-s.loopDone:
			if s.applies.len() == 0 {
				return
			}
			s.applies.wake.Send()
		default:
		}
	}
}

func (a *applier) run(batch []applyWork) error {
	for _, w := range batch {
		switch {
		case w.restore != nil:
			if err := a.restore(w.restore); err != nil {
				return err
			}
			close(w.restored)
		case w.snapshotWritten != nil:
			a.noteSnapshot(w.snapshotWritten)
		case w.snapshotWanted:
			a.snapshots.wanted = true
		case w.snapshotWaiter != nil:
			a.snapshotWaiters = append(a.snapshotWaiters, w.snapshotWaiter)
		default:
			_ = a.s.at(Apply)
			if err := a.apply(w.m); err != nil {
				return err
			}
		}
	}
	a.publish()
	if a.selfRemoved {
		return ErrRemoved
	}
	a.maybeSnapshot()
	return nil
}

// apply applies the entries of one message.
func (a *applier) apply(m *raftpb.Message) error {
	for _, e := range m.Entries {
		if a.halted {
			return nil
		}
		if e.GetIndex() <= a.index {
			continue // a snapshot from the leader had this entry already
		}
		var err error
		if e.GetType() == raftpb.EntryNormal {
			err = a.applyTxn(e)
		} else {
			err = a.applyConf(e)
		}
		if errors.Is(err, ErrStopped) {
			a.halted = true
			return nil
		}
		if err != nil {
			return fmt.Errorf("apply entry %d of the log in %s: %w", e.GetIndex(), a.s.cfg.Dir, disk.WithHint(err))
		}
		a.index, a.term = e.GetIndex(), e.GetTerm()
		a.snapshots.applied(len(e.Data))
		if len(a.results) >= publishAfter {
			a.publish()
		}
	}
	a.responses = append(a.responses, m.Responses...)
	return nil
}

func (a *applier) applyTxn(e *raftpb.Entry) error {
	if len(e.Data) == 0 {
		return nil // the first entry of a new leader
	}
	id, err := codec.EntryID(e.Data)
	if err != nil {
		return err
	}
	var p *proposal
	if id.Boot == a.s.boot {
		p = a.s.pending.take(id.Seq)
	}
	var txn *cluster.Txn
	if p != nil {
		txn = p.txn
	} else {
		if _, txn, err = codec.DecodeEntry(e.Data, a.pool); err != nil {
			return err
		}
		txn.OwnTasks = true
	}
	before := a.state.Index()
	a.mu.Lock()
	events, err := a.state.Apply(txn, e.GetIndex())
	a.mu.Unlock()
	a.events = append(a.events, events...)
	for _, e := range events {
		if c, ok := e.New.(*cluster.Cluster); ok {
			a.applySettings(c)
		}
	}
	if p != nil {
		r := proposalResult{index: e.GetIndex(), before: before, err: err}
		a.results = append(a.results, finishedProposal{p, r})
	}
	return nil // the proposer handles the error of a refused transaction
}

// publish makes the applied entries visible, then notifies all that wait for them.
func (a *applier) publish() {
	a.s.view.publish(a.index, a.term, a.membership(), a.events)
	for _, f := range a.results {
		f.p.end(f.r)
	}
	if responses := a.responses; len(responses) > 0 {
		a.s.inbox.put(func(in *inboxItems) { in.local = append(in.local, responses...) })
	}
	// The watches keep the slice of events. The slice of results can be used again.
	clear(a.results)
	a.events, a.results, a.responses = nil, a.results[:0], nil
}

// restore replaces the tables by those of a snapshot file.
func (a *applier) restore(at *raftpb.SnapshotMetadata) error {
	if at.GetIndex() <= a.index {
		return nil
	}
	meta, state, err := a.s.disk.LoadSnapshot(at.GetTerm(), at.GetIndex())
	if err != nil {
		return err
	}
	a.publish()
	a.mu.Lock()
	a.reset(state, meta, raftpb.EnsureConfState(proto.Clone(at.GetConfState()).(*raftpb.ConfState)))
	a.mu.Unlock()
	a.s.addresses.follow(a.s, a.membership(), true)
	a.s.view.replace(a.index, a.term, a.membership())
	a.s.log.Info("cluster data received from leader", "index", a.index, "term", a.term)
	if err := a.s.disk.DeleteOld(a.index, 0); err != nil {
		a.s.log.Warn("cannot delete old raft files", "err", err, "todo", diskHint(err))
	}
	return nil
}

// applyConf applies a membership change. It returns ErrStopped, and changes nothing, if the raft loop has ended.
func (a *applier) applyConf(e *raftpb.Entry) error {
	cc, change, err := decodeConf(e)
	if err != nil {
		return err
	}
	conf, err := a.s.applyConfToRaft(cc)
	if err != nil {
		return err
	}
	a.conf, a.published = conf, nil
	a.removed = change.apply(a.members, a.removed)
	if change.Kind == confRemove && change.Member.RaftID == a.s.self {
		a.selfRemoved = true
	}
	if change.Kind == confAdd {
		a.s.storage.requireIndex(e.GetIndex())
		if a.s.Leadership().Leader {
			a.s.storage.requestRequired() // the new member will need it at once
		}
	}
	a.s.addresses.follow(a.s, a.membership(), true)
	a.s.log.Info("list of managers changed", "change", change.Kind,
		"member", hexID(change.Member.RaftID), "node", change.Member.NodeID, "addr", change.Member.Addr)
	if change.Boot == a.s.boot { // other members have proposals with the same number
		if p := a.s.pending.take(change.Seq); p != nil {
			a.results = append(a.results, finishedProposal{p, proposalResult{index: e.GetIndex()}})
		}
	}
	return nil
}
