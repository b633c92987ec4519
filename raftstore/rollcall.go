package raftstore

import (
	"context"
	"fmt"
)

// rollCall waits for a message from each of several members.
type rollCall struct {
	missing  map[uint64]bool // raft ids of members that have not responded yet
	deadline uint64          // tick
	done     chan error
}

// RollCall checks which voters respond now. It returns when all reachable ones have responded, which takes one round
// trip, or after an election timeout. Members that have not responded are unreachable then ([Store.Reachable]) until
// they are heard again. It works on the leader only.
//
// Call it before a decision that the group must survive, such as a removal: a member that died within the last election
// timeout still counts as reachable otherwise.
func (s *Store) RollCall(ctx context.Context) error {
	if err := s.view.notLeader(); err != nil {
		return err
	}
	done := make(chan error, 1)
	if !s.inbox.call(func(l *loop) { l.beginRollCall(done) }) {
		return ErrStopped
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("cannot check which managers respond: %w", causeOf(ctx))
	case <-s.loopDone:
		return ErrStopped
	}
}

func (l *loop) beginRollCall(done chan error) {
	if !l.role.leads {
		done <- &ErrNotLeader{}
		return
	}
	call := &rollCall{missing: map[uint64]bool{}, deadline: l.ticks + uint64(l.s.cfg.ElectionTicks), done: done}
	for _, id := range l.s.voters() {
		if id != l.s.self && l.isReachable(id) {
			call.missing[id] = true
		}
	}
	if len(call.missing) == 0 {
		done <- nil
		return
	}
	l.rollCalls = append(l.rollCalls, call)
	l.reads.ask(l.node) // sends a heartbeat to every member at once
}

// noteResponse removes a member from the missing ones of all roll calls.
func (l *loop) noteResponse(id uint64) {
	l.endRollCalls(func(call *rollCall) bool {
		delete(call.missing, id)
		return len(call.missing) == 0
	})
}

// expireRollCalls ends the roll calls whose deadline has come. Their missing members are unreachable from now on.
func (l *loop) expireRollCalls() {
	l.endRollCalls(func(call *rollCall) bool {
		if l.ticks < call.deadline {
			return false
		}
		for id := range call.missing {
			delete(l.lastHeard, id)
		}
		l.publishReachable()
		return true
	})
}

// endRollCalls ends the roll calls for which over returns true.
func (l *loop) endRollCalls(over func(*rollCall) bool) {
	left := l.rollCalls[:0]
	for _, call := range l.rollCalls {
		if over(call) {
			call.done <- nil
		} else {
			left = append(left, call)
		}
	}
	clear(l.rollCalls[len(left):])
	l.rollCalls = left
}

// failRollCalls ends all roll calls with an error.
func (l *loop) failRollCalls(err error) {
	for _, call := range l.rollCalls {
		call.done <- err
	}
	l.rollCalls = nil
}
