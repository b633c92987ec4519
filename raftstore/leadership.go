package raftstore

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// Leadership describes the leader, as far as this member knows.
type Leadership struct {
	// Leader is true if this member leads and has applied everything that was committed before its term. Its reads are
	// then not older than any acknowledged write.
	Leader bool
	// Term is raft's. A leader that sees another term than before was deposed in between.
	Term uint64
	// LeaderID, LeaderNodeID and LeaderAddr are the present leader's, and zero if there is no leader or it is unknown.
	LeaderID     uint64
	LeaderNodeID string
	LeaderAddr   string
	// FormerNodeID is the node of the leader that this member followed before, and FormerHeard is when this member last
	// heard from it. Both are zero if this member was the leader itself. They do not change while this member leads.
	FormerNodeID string
	FormerHeard  time.Time
}

// LeaderChanges returns a channel with changes of leadership. The present leadership is there at once. The channel is
// closed when the store stops. It holds one value, the latest: a reader that missed a change can tell by the term.
func (s *Store) LeaderChanges() <-chan Leadership {
	changes, _ := s.view.leaderChanges()
	return changes
}

// Leadership returns the present leadership.
func (s *Store) Leadership() Leadership {
	s.view.mu.Lock()
	defer s.view.mu.Unlock()
	return s.view.leadership
}

// TransferLeadership makes the member with that raft id the leader, or the one with the longest log if to is 0. It
// returns when this member does not lead any more, or with an error after two election timeouts. It works on the leader
// only.
func (s *Store) TransferLeadership(ctx context.Context, to uint64) error {
	if err := s.view.notLeader(); err != nil {
		return err
	}
	if to == s.self {
		return nil
	}
	changes, end := s.view.leaderChanges()
	defer end()
	begun := make(chan error, 1)
	if !s.inbox.call(func(l *loop) { begun <- l.transfer(to) }) {
		return ErrStopped
	}
	timeout := 2 * time.Duration(s.cfg.ElectionTicks) * s.cfg.Tick
	tooLate := fmt.Errorf("no other manager became leader within %v", timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, tooLate)
	defer cancel()
	for {
		select {
		case err := <-begun:
			if err != nil {
				return fmt.Errorf("transfer leadership: %w", err)
			}
			begun = nil
		case l, ok := <-changes:
			if !ok {
				return ErrStopped
			}
			if l.LeaderID != 0 && l.LeaderID != s.self {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("transfer leadership: %w", context.Cause(ctx))
		}
	}
}

func (l *loop) transfer(to uint64) error {
	if to == 0 {
		to = l.successor()
	}
	m, ok := l.s.view.membership().member(to)
	if !ok || m.Learner {
		return fmt.Errorf("no other manager can become leader: %w", ErrNoMember)
	}
	l.node.TransferLeader(to)
	return nil
}

// successor returns the reachable voter with the longest log. It returns 0 if there is none or this member does not
// lead.
func (l *loop) successor() uint64 {
	if !l.role.leads {
		return 0
	}
	best, match := uint64(0), uint64(0)
	l.node.WithProgress(func(id uint64, typ raft.ProgressType, pr tracker.Progress) {
		if id != l.s.self && typ == raft.ProgressTypePeer && l.isReachable(id) && (best == 0 || pr.Match > match) {
			best, match = id, pr.Match
		}
	})
	return best
}

// hangTimeouts is the number of election timeouts after which a disk counts as hanging and not as slow. A handover
// fails the writes in progress, and a sync can take 10 s while the machine unpacks an image.
const hangTimeouts = 20

// resignIfDiskHangs transfers leadership when the disk has not completed a write for long. A leader needs no disk for
// its heartbeats, so it would stay the leader, and no write would ever end. Only the time counts in which a majority of
// the others has stored more: otherwise no successor would do better.
func (l *loop) resignIfDiskHangs() {
	if stored, _ := l.s.storage.LastIndex(); l.s.committed.Load() <= stored { // it is in memory, and cannot fail
		l.diskKeptUp = l.ticks
	}
	limit := hangTimeouts * uint64(l.s.cfg.ElectionTicks)
	if l.writes == 0 || l.ticks-l.diskProgress < limit {
		return
	}
	var to uint64
	if l.ticks-l.diskKeptUp >= limit {
		to = l.successor()
	}
	if log, since := l.diskHangs.Failed(l.s.cfg.Now(), hexID(to)); log {
		todo := "look for disk errors with 'dmesg'; no other manager can take over, so no change can be stored"
		if to != 0 {
			todo = "successor= is the manager that is asked to take over as leader; look for disk errors with " +
				"'dmesg', and if this persists, run 'miniswarm node demote' for this node on another manager"
		}
		l.s.log.Error("disk is not responding",
			"dir", l.s.cfg.Dir, "successor", l.s.view.membership().name(to), "since", since.Round(time.Second),
			"todo", todo)
	}
	if to != 0 {
		l.node.TransferLeader(to)
	}
}

// noteDiskWorks is called after each completed write.
func (l *loop) noteDiskWorks() {
	if hung, lasted := l.diskHangs.Recovered(l.s.cfg.Now()); hung {
		l.s.log.Info("disk is responding again", "dir", l.s.cfg.Dir, "after", lasted.Round(time.Second))
	}
}
