package raftstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// Read returns a state with every write that any member acknowledged before the call. It works on followers too. It
// costs one round trip between the leader and a majority, which concurrent reads share, but no write to disk. Without a
// leader it waits for one until ctx is done.
func (s *Store) Read(ctx context.Context) (*cluster.Snapshot, error) {
	r := &readRequest{done: make(chan readResult, 1)}
	if !s.inbox.put(func(in *inboxItems) { in.reads = append(in.reads, r) }) {
		return nil, ErrStopped
	}
	select {
	case res := <-r.done:
		if res.err != nil {
			return nil, res.err
		}
		snap, err := s.view.waitApplied(ctx, res.index)
		if err != nil {
			return nil, fmt.Errorf("cannot read the cluster's state: %w", err)
		}
		return snap, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("cannot read the cluster's state: no majority of the managers answers: %w",
			causeOf(ctx))
	}
}

// Stale returns the state that this member has applied, at once and without asking others. age is the time since this
// member last knew a leader; later writes may be missing. With a leader, only writes that are on their way are missing.
// known is false if this member has not known any leader since it was opened.
func (s *Store) Stale() (snap *cluster.Snapshot, age time.Duration, known bool) {
	snap = s.Snapshot()
	if at := s.leaderSeen.Load(); at != nil {
		return snap, time.Since(*at), true
	}
	return snap, 0, false
}

type readRequest struct{ done chan readResult }

type readResult struct {
	index uint64
	err   error
}

func (r *readRequest) end(index uint64, err error) { r.done <- readResult{index, err} }

// readRounds asks the leader for a read index, one round at a time. Reads that arrive during a round share the next
// one. A round without a response is attempted again, and a response to any of its attempts ends it: if a round trip
// takes longer than the time between attempts, the first response still counts.
type readRounds struct {
	boot, seq uint64
	waiting   []*readRequest
	asked     []askedRead // in the present round, in the order of first
	age       int         // ticks since the latest attempt
}

// askedRead is a request and the number of the first attempt that was made for it. The leader's response to that
// attempt or a later one is new enough for the request.
type askedRead struct {
	first uint64
	*readRequest
}

// readRetryTicks is the time until the next attempt: the leader may have changed, or a message may be lost.
const readRetryTicks = 3

// next begins a round if there are waiting reads and no round is in progress.
func (r *readRounds) next(node *raft.RawNode) {
	if len(r.asked) == 0 && len(r.waiting) > 0 {
		r.ask(node)
	}
}

// ask makes an attempt. Waiting reads join the round.
func (r *readRounds) ask(node *raft.RawNode) {
	r.seq++
	r.age = 0
	for _, req := range r.waiting {
		r.asked = append(r.asked, askedRead{r.seq, req})
	}
	r.waiting = nil
	node.ReadIndex(codec.ProposalID{Boot: r.boot, Seq: r.seq}.Append(nil))
}

// complete ends the reads that the leader has responded to.
func (r *readRounds) complete(states []raft.ReadState) {
	for _, st := range states {
		id, ok := codec.ParseProposalID(st.RequestCtx)
		if !ok || id.Boot != r.boot {
			continue // a request from before this member was started
		}
		r.asked = slices.DeleteFunc(r.asked, func(a askedRead) bool {
			if a.first > id.Seq {
				return false
			}
			a.end(st.Index, nil)
			return true
		})
	}
}

func (r *readRounds) tick(node *raft.RawNode) {
	if r.age++; r.age >= readRetryTicks && len(r.asked) > 0 {
		r.ask(node)
	}
}

func (r *readRounds) all() []*readRequest {
	all := slices.Clone(r.waiting)
	for _, a := range r.asked {
		all = append(all, a.readRequest)
	}
	return all
}
