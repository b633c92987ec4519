package members

import (
	"cmp"
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// The members of a replicated store keep their majority by taking turns: only one is replaced or moved at a time, and
// that period is its turn. This file decides when the next member may stop.

// Wait says for which member an update or a move waits.
type Wait struct {
	For *Member
	// Problem follows the member's name in a message, as in "is not ready yet". It is empty if the member is making
	// progress.
	Problem string
	// Deadline is when to give up on a problem.
	Deadline time.Time
}

// BeforeStop returns what must happen before a member may stop, or nil. since is when the caller began to wait. This is
// the rule for both updates and moves.
func (s Store) BeforeStop(id string, since time.Time) *Wait {
	if !s.Needs(id) {
		return nil
	}
	if w := s.AwaitChange(id, since); w != nil {
		return w
	}
	if s.keepsMajorityWithout(id) {
		return nil
	}
	down := s.Other(id, func(m Member) bool { return !m.isUp() })
	return &Wait{down, "is down, and the store cannot lose another member", s.deadline(down, since)}
}

// AwaitChange returns the wait for another member that is being replaced or moved, or nil.
func (s Store) AwaitChange(id string, since time.Time) *Wait {
	switch m := s.Other(id, func(m Member) bool { return m.Changing }); {
	case m == nil:
		return nil
	case m.Starting:
		return &Wait{m, "is not ready yet", s.deadline(m, since)}
	default:
		return &Wait{For: m}
	}
}

// Needs reports whether stopping a member can harm the store. It cannot if the member or the store is already down, so
// a repair never waits.
func (s Store) Needs(id string) bool { return len(s) > 1 && s.Member(id).Serves && !s.IsDown() }

// IsDown reports whether the store lacks a majority, even with the member whose turn it is. If several members are
// being replaced, it is nobody's turn: they were down before. A paused update has ended its turn.
func (s Store) IsDown() bool {
	available := s.count(func(m Member) bool { return m.Listens })
	isAway := func(m Member) bool { return m.Changing && !m.Listens }
	if s.count(isAway) == 1 && !s.Other("", isAway).Paused() {
		available++
	}
	return available < s.majority()
}

func (s Store) keepsMajorityWithout(id string) bool {
	return s.count(func(m Member) bool { return m.ID != id && m.isUp() }) >= s.majority()
}

// majority returns how many members must stay up. A pair could never be updated if it needed both.
func (s Store) majority() int {
	if len(s) == 2 {
		return 1
	}
	return len(s)/2 + 1
}

func (m Member) isUp() bool { return m.Listens && !m.Crashed }

// deadline gives the awaited member its ready timeout, counted from the store's last progress.
func (s Store) deadline(awaited *Member, since time.Time) time.Time {
	for _, m := range s {
		if !m.Crashed { // a crash loop is no progress
			since = latest(since, latest(m.Started, m.Until))
		}
	}
	return since.Add(cmp.Or(settings.ReadyTimeoutOf(awaited.Spec.Labels), settings.ReadyTimeoutOf(nil)))
}

// Expired reports whether it is time to give up.
func (w Wait) Expired(now time.Time) bool { return w.Problem != "" && !now.Before(w.Deadline) }

// String returns the status of the update or move that waits.
func (w Wait) String() string {
	text := statuscode.AwaitsMember.Text(w.For.Spec.Name)
	if !w.For.Changing && w.Problem != "" { // every turn includes a start, which is no news
		text += ": it " + w.Problem
	}
	return text
}

// HowToContinue returns the advice for an update or a move that has given up on a member. retry starts it again.
func HowToContinue(awaited *Member, retry string) string {
	if awaited.Starting && !outcome.HasHealthCheck(&awaited.Spec.TaskTemplate) {
		retry += "; if it works only once the others are updated, add a health check and deploy again"
	}
	return fmt.Sprintf("; once %[1]s works, %[2]s; to continue without it, at the risk of the store's majority, "+
		"first run 'miniswarm service scale %[1]s=0'", awaited.Spec.Name, retry)
}
