package raftstore

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// view is the state of the store that other goroutines read: the last applied index, the leadership, the members. The
// raft loop and the applier write it. Calls that wait for a change wait here.
type view struct {
	// snapshot returns the present tables. It may be called with mu held.
	snapshot func() *cluster.Snapshot

	mu sync.Mutex // guards all below

	// applied and appliedTerm belong to the last applied entry, which may have no transaction.
	applied, appliedTerm uint64
	members              *membership
	role                 role
	leadership           Leadership

	watches map[*Watch]struct{}
	waiters []indexWaiter
	leaders []chan Leadership
	// stopped is the reason why the store has stopped, nil before that.
	stopped error
}

// role is the result of elections, from the raft loop.
type role struct {
	term, leader uint64
	leads        bool
	// former is the node of the previous leader that this member followed, "" if this member was the leader.
	// formerHeard is when this member last heard from it.
	former      string
	formerHeard time.Time
}

// indexWaiter waits until the entry at an index is applied.
type indexWaiter struct {
	index uint64
	done  chan struct{}
}

func newView(snapshot func() *cluster.Snapshot, applied, term uint64, members *membership) *view {
	return &view{
		snapshot:    snapshot,
		applied:     applied,
		appliedTerm: term,
		members:     members,
		watches:     map[*Watch]struct{}{},
	}
}

// publish sets the last applied entry and the members. events are those since the previous call.
func (v *view) publish(applied, term uint64, members *membership, events []cluster.Event) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.applied, v.appliedTerm, v.members = applied, term, members
	if len(events) > 0 {
		for w := range v.watches {
			v.sendLocked(w, events)
		}
	}
	v.waiters = slices.DeleteFunc(v.waiters, func(w indexWaiter) bool {
		if w.index <= applied {
			close(w.done)
		}
		return w.index <= applied
	})
	v.updateLeadershipLocked()
}

// replace is publish for a snapshot from the leader. There are no events between the former state and the new one, so
// all watches end.
func (v *view) replace(applied, term uint64, members *membership) {
	v.publish(applied, term, members, nil)
	v.mu.Lock()
	defer v.mu.Unlock()
	for w := range v.watches {
		v.endLocked(w, ErrLagged)
	}
}

func (v *view) setRole(r role) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.role = r
	v.updateLeadershipLocked()
}

// updateLeadershipLocked computes the leadership and sends it to all subscribers if it has changed.
func (v *view) updateLeadershipLocked() {
	l := Leadership{
		Leader:       v.role.leads && v.appliedTerm == v.role.term,
		Term:         v.role.term,
		LeaderID:     v.role.leader,
		FormerNodeID: v.role.former,
		FormerHeard:  v.role.formerHeard,
	}
	if m, ok := v.members.member(l.LeaderID); ok {
		l.LeaderNodeID, l.LeaderAddr = m.NodeID, m.Addr
	}
	if l == v.leadership {
		return
	}
	v.leadership = l
	for _, c := range v.leaders {
		replaceValue(c, l)
	}
}

// replaceValue puts l into a channel of capacity 1 and drops a value that the reader has not received. The caller must
// be the only sender.
func replaceValue(c chan Leadership, l Leadership) {
	select {
	case <-c:
	default:
	}
	c <- l
}

// leaderChanges returns a channel with the latest leadership, and a function that ends the subscription.
func (v *view) leaderChanges() (changes <-chan Leadership, end func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := make(chan Leadership, 1)
	c <- v.leadership
	if v.stopped != nil {
		close(c)
	} else {
		v.leaders = append(v.leaders, c)
	}
	return c, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.leaders = slices.DeleteFunc(v.leaders, func(o chan Leadership) bool { return o == c })
	}
}

// notLeader returns the error for writes on a member that is not the leader. It returns nil while this member leads,
// even if it has not caught up.
func (v *view) notLeader() *ErrNotLeader {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.role.leads {
		return nil
	}
	l := v.leadership
	return &ErrNotLeader{Leader: l.LeaderID, NodeID: l.LeaderNodeID, Addr: l.LeaderAddr}
}

// waitApplied waits until the entry at index is applied. It returns a snapshot of that state or a later one.
func (v *view) waitApplied(ctx context.Context, index uint64) (*cluster.Snapshot, error) {
	v.mu.Lock()
	if v.applied >= index || v.stopped != nil {
		defer v.mu.Unlock()
		return v.snapshot(), v.stopped
	}
	w := indexWaiter{index, make(chan struct{})}
	v.waiters = append(v.waiters, w)
	v.mu.Unlock()
	select {
	case <-w.done:
	case <-ctx.Done():
		v.mu.Lock()
		v.waiters = slices.DeleteFunc(v.waiters, func(o indexWaiter) bool { return o.done == w.done })
		v.mu.Unlock()
		return nil, causeOf(ctx)
	}
	return v.snapshot(), v.stoppedErr()
}

// stop ends all waits, watches and subscriptions.
func (v *view) stop(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.stopped = err
	v.role = role{term: v.role.term}
	v.updateLeadershipLocked()
	for _, w := range v.waiters {
		close(w.done)
	}
	for w := range v.watches {
		v.endLocked(w, err)
	}
	for _, c := range v.leaders {
		close(c)
	}
	v.waiters, v.leaders = nil, nil
}

func (v *view) stoppedErr() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.stopped
}

func (v *view) membership() *membership {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.members
}
