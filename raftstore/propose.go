package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// proposal is a transaction on its way through the log. The proposing member keeps the transaction, so that it need not
// decode its own encoding.
type proposal struct {
	seq  uint64
	txn  *cluster.Txn
	data []byte
	done chan proposalResult // capacity 1; receives one value
}

type proposalResult struct {
	index uint64
	// before is the index of the transaction applied before this one.
	before uint64
	err    error
}

func (p *proposal) end(r proposalResult) { p.done <- r }

// pendingProposals are the proposals in the log whose result is unknown.
type pendingProposals struct {
	mu sync.Mutex
	m  map[uint64]*proposal
}

func (b *pendingProposals) add(ps []*proposal) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.m == nil {
		b.m = map[uint64]*proposal{}
	}
	for _, p := range ps {
		b.m[p.seq] = p
	}
}

// take removes and returns the proposal, or nil if it is not pending. The caller must end it.
func (b *pendingProposals) take(seq uint64) *proposal {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.m[seq]
	delete(b.m, seq)
	return p
}

func (b *pendingProposals) failAll(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.m {
		p.end(proposalResult{err: err})
	}
	clear(b.m)
}

// Update changes the tables. It works on the leader only; other members return an [*ErrNotLeader].
//
// Update calls build with the latest state and stores the transaction that build returns. If another write came
// between, so that the transaction does not fit any more ([cluster.Retryable]), Update calls build again with the newer
// state. So build must have no side effects.
//
// If build returns an error, or no changes, Update calls it again with a state that has every write acknowledged before
// the call, unless the first state was as new. So a leader that was deposed and does not know it cannot refuse a change
// because of old data.
//
// The result is the log index of the transaction, or of the state that needed none. Later snapshots include it. Only a
// [*cluster.TxnError], a [*cluster.FeatureLevelError], an [*ErrNotLeader], [ErrTooLarge] and an error of build itself
// mean that nothing was changed. After any other error the transaction may or may not have been applied, or may still
// be.
func (s *Store) Update(ctx context.Context, build func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	snap, err := s.leaderSnapshot(ctx)
	if err != nil {
		return 0, err
	}
	confirmed := false // whether snap has every write acknowledged before the call
	for {
		txn, err := build(snap)
		if err != nil || txn == nil || len(txn.Changes) == 0 {
			if confirmed {
				return snap.Index(), err
			}
			latest, lerr := s.latestFromMajority(ctx)
			if lerr != nil {
				return 0, lerr
			}
			if latest.Index() == snap.Index() {
				return snap.Index(), err
			}
			// build may decide differently with the newer state. One repetition is enough: other clients may write for
			// ever.
			snap, confirmed = latest, true
			continue
		}
		r := s.propose(ctx, txn)
		conflict := r.err != nil && cluster.Retryable(r.err)
		wouldRepeat := r.before == snap.Index() // no write came between, so build would return the same
		if !conflict || wouldRepeat || ctx.Err() != nil {
			return r.index, r.err
		}
		if snap, err = s.leaderSnapshot(ctx); err != nil {
			return 0, err
		}
		confirmed = true // the refused transaction went through the log, behind all writes acknowledged before
	}
}

// Propose stores a transaction. It returns the same errors as [Store.Update] and does not retry. The transaction must
// not be changed afterwards. If it has no time it gets the present time.
func (s *Store) Propose(ctx context.Context, txn *cluster.Txn) (uint64, error) {
	if txn == nil || len(txn.Changes) == 0 {
		return s.Snapshot().Index(), nil
	}
	r := s.propose(ctx, txn)
	return r.index, r.err
}

// leaderSnapshot returns the state for a write. It waits until this member, as the leader, has applied everything from
// before its term.
func (s *Store) leaderSnapshot(ctx context.Context) (*cluster.Snapshot, error) {
	v := s.view
	v.mu.Lock()
	ready, stopped := v.leadership.Leader, v.stopped
	v.mu.Unlock()
	if stopped != nil {
		return nil, stopped
	}
	if ready {
		return s.Snapshot(), nil
	}
	if err := v.notLeader(); err != nil {
		return nil, err
	}
	changes, end := v.leaderChanges()
	defer end()
	for {
		select {
		case l, ok := <-changes:
			if !ok {
				return nil, ErrStopped
			}
			if l.Leader {
				return s.Snapshot(), nil
			}
			if err := v.notLeader(); err != nil {
				return nil, err
			}
		case <-ctx.Done():
			return nil, fmt.Errorf("this manager was elected leader, but is not ready yet: %w", causeOf(ctx))
		}
	}
}

// latestFromMajority returns a state with every write that a majority has now. Unlike [Store.Read] it returns an error
// when this member loses leadership.
func (s *Store) latestFromMajority(ctx context.Context) (*cluster.Snapshot, error) {
	changes, end := s.view.leaderChanges()
	defer end()
	r := &readRequest{done: make(chan readResult, 1)}
	if !s.inbox.put(func(in *inboxItems) { in.reads = append(in.reads, r) }) {
		return nil, ErrStopped
	}
	for {
		select {
		case res := <-r.done:
			if res.err != nil {
				return nil, res.err
			}
			return s.view.waitApplied(ctx, res.index)
		case _, ok := <-changes:
			if !ok {
				return nil, ErrStopped
			}
			if err := s.view.notLeader(); err != nil {
				return nil, err
			}
		case <-ctx.Done():
			return nil, fmt.Errorf("no majority of the managers answers: %w", causeOf(ctx))
		}
	}
}

func (s *Store) propose(ctx context.Context, txn *cluster.Txn) proposalResult {
	if err := s.view.notLeader(); err != nil {
		return proposalResult{err: err}
	}
	if txn.Time.IsZero() {
		stamped := *txn
		stamped.Time = s.cfg.Now()
		txn = &stamped
	}
	p := &proposal{seq: s.seq.Add(1), done: make(chan proposalResult, 1)}
	var err error
	p.txn, p.data, err = encodeForAll(s.Snapshot(), codec.ProposalID{Boot: s.boot, Seq: p.seq}, txn)
	if _, tooOld := errors.AsType[*cluster.FeatureLevelError](err); tooOld {
		return proposalResult{err: err}
	}
	if err != nil {
		return proposalResult{err: fmt.Errorf("cannot store the change: %w; "+
			"this is a bug in miniswarm, please report it", err)}
	}
	if len(p.data) > MaxTxnBytes {
		return proposalResult{err: fmt.Errorf("cannot store a change of %d bytes, the limit is %d bytes (%w); "+
			"each changed object counts in full, not only its changed fields: "+
			"shrink the objects (such as their labels or environment), or change fewer at once",
			len(p.data), MaxTxnBytes, ErrTooLarge)}
	}
	if observe := s.cfg.Timings.Commit; observe != nil {
		begin := time.Now()
		defer func() { observe(time.Since(begin)) }()
	}
	size := int64(len(p.data))
	if err := s.proposalBytes.Acquire(ctx, size); err != nil {
		return proposalResult{err: fmt.Errorf("cannot store the change: "+
			"too many writes are waiting for the disk: %w; "+
			"if this repeats, check the speed of the managers' disks", causeOf(ctx))}
	}
	defer s.proposalBytes.Release(size)
	if !s.inbox.put(func(in *inboxItems) { in.proposals = append(in.proposals, p) }) {
		return proposalResult{err: ErrStopped}
	}
	select {
	case r := <-p.done:
		return r
	case <-ctx.Done():
		return proposalResult{err: fmt.Errorf("the change is not confirmed yet, but may still happen: %w; "+
			"if this repeats, run 'miniswarm doctor' on a manager",
			causeOf(ctx))}
	case <-s.done:
		select {
		case r := <-p.done:
			return r
		default:
			return proposalResult{err: ErrStopped}
		}
	}
}

// propose passes proposals to raft in one message, so that they share messages to followers and writes to disk.
func (l *loop) propose(ps []*proposal) {
	if l.stopAt > 0 {
		l.reject(ps)
		return
	}
	entries := make([]*raftpb.Entry, len(ps))
	for i, p := range ps {
		entries[i] = &raftpb.Entry{Data: p.data}
		p.data = nil
	}
	l.s.pending.add(ps)
	err := l.node.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &l.s.self, Entries: entries})
	if err == nil {
		return
	}
	// Raft has dropped the proposals: this member does not lead, or is transferring leadership. The log has not
	// changed.
	for _, p := range ps {
		l.s.pending.take(p.seq)
	}
	l.reject(ps)
}

func (l *loop) reject(ps []*proposal) {
	err := l.s.view.notLeader()
	if err == nil {
		err = &ErrNotLeader{} // leadership is being transferred, and the next leader is not known yet
	}
	for _, p := range ps {
		p.end(proposalResult{err: err})
	}
}
