package raftstore

import (
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// Raft's own election timeouts decide when a follower campaigns. This file shortens the time without a leader in three
// cases: a group of one, a leader whose process has exited, and a split vote. It also lengthens the timeouts on slow
// machines, where each campaign would otherwise end the one before it.

const (
	// maxDoublings limits the election timeout to eight times the usual one.
	maxDoublings = 3
	// slowElection is how long a term may take to get a working leader on slow disks. That takes several syncs.
	slowElection = 15 * time.Second
)

// tickRaft advances raft's clock. A vote counts only when it is on disk, so without a leader the clock stands still
// while this member writes. The disks and CPUs of the others are unknown, so it also runs half as fast after each
// election that has failed.
func (l *loop) tickRaft() {
	if l.role.leader == 0 && l.s.appending.Load() {
		l.secondCampaign.at = 0
		return
	}
	if slowdown := uint64(1) << min(max(l.elections-1, 0), maxDoublings); l.ticks%slowdown == 0 {
		l.node.Tick()
	}
	l.campaignEarly()
	l.campaignAgain()
}

// countElections follows a change of the role. Thanks to pre-vote, a term begins only if a majority is there, so
// members that wait for one keep their usual timeouts.
func (l *loop) countElections(was role) {
	if l.role.term != was.term {
		l.elections++
		l.s.termBegan.Store(new(time.Now()))
	}
	if l.role.leader != 0 {
		l.elections = 0
	}
}

// Electing reports whether a majority has recently begun an election. A leader is then worth waiting for.
func (s *Store) Electing() bool {
	began := s.termBegan.Load()
	return began != nil && time.Since(*began) < slowElection
}

// campaignIfAlone makes the only member of a group the leader at once.
func (l *loop) campaignIfAlone() {
	m := l.s.view.membership().members
	if len(m) == 1 && m[0].RaftID == l.s.self && !m[0].Learner {
		_ = l.node.Campaign() // refused only if there is nothing to win
		l.processReady()
	}
}

// peerGone handles the end of a peer's process. If that was the leader, the followers do not wait for its next
// heartbeat: they forget the leader, so that they may vote, and campaign early. If the leader is alive and only this
// member has lost the connection, the others do not vote for this member (pre-vote), and it follows the leader again.
func (l *loop) peerGone(id uint64) {
	delete(l.lastHeard, id)
	l.publishReachable()
	if l.stopAt > 0 && l.successor() == 0 {
		l.stopAt = l.ticks // no other member can take over
	}
	if id != l.role.leader || l.role.leads {
		return
	}
	if err := l.node.ForgetLeader(); err != nil {
		return
	}
	l.campaignEarlyUntil = l.ticks + 1 + uint64(l.s.cfg.ElectionTicks/2)
}

// campaignEarly campaigns at every second tick on average after the leader's process has exited. The choice is random,
// so that two members do not always campaign at the same time.
func (l *loop) campaignEarly() {
	if l.campaignEarlyUntil < l.ticks || l.role.leader != 0 || l.stopAt > 0 {
		return
	}
	if rand.IntN(2) == 0 {
		_ = l.node.Campaign() // refused only if there is nothing to win
	}
}

// Two followers that miss their leader at the same moment split the votes. Raft's candidates then wait for another
// whole election timeout. Instead, a candidate that has neither won nor lost campaigns again much sooner. The
// candidates do so one after the other, in the order of their raft ids, so that the first gets the votes of the others.
//
// Each member does this only once until there is a leader. Where voting takes longer than this, on slow disks, a second
// campaign would end the member's own election; there the election timeout decides.
const (
	// secondCampaignTicks is how long a candidate waits for the votes. An election takes some round trips and a write
	// on each side.
	secondCampaignTicks = 3
	// secondCampaignGap is the number of ticks between two candidates.
	secondCampaignGap = 2
)

type secondCampaign struct {
	at   uint64 // the tick at which to campaign again, 0 for never
	used bool   // since there was a leader
}

// planSecondCampaign sets the time of the second campaign when the first one begins.
func (l *loop) planSecondCampaign(now *raft.SoftState) {
	switch {
	case now.Lead != 0:
		l.secondCampaign = secondCampaign{}
	case now.RaftState != raft.StateCandidate:
		l.secondCampaign.at = 0
	case !l.secondCampaign.used:
		position := max(slices.Index(l.s.voters(), l.s.self), 0)
		wait := secondCampaignTicks + secondCampaignGap*position
		l.secondCampaign = secondCampaign{at: l.ticks + uint64(wait), used: true}
	}
}

// campaignAgain begins the second campaign when its time has come.
func (l *loop) campaignAgain() {
	if l.secondCampaign.at == 0 || l.ticks < l.secondCampaign.at || l.stopAt > 0 {
		return
	}
	l.secondCampaign.at = 0
	_ = l.node.Campaign() // refused only if there is nothing to win
}
