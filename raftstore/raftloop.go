package raftstore

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// loop owns the raft node. It only decides. Other goroutines write the log, apply entries and send messages, so the
// loop responds to heartbeats whatever the disk does.
//
// Storage writes are asynchronous in raft's sense: messages to followers leave while the leader's own disk is still
// writing the same entries (raft thesis, 10.2.1), and while the disk writes one batch, the next one is collected.
type loop struct {
	s    *Store
	node *raft.RawNode

	role  role
	ticks uint64
	// lastHeard is the tick of the last message from each peer.
	lastHeard map[uint64]uint64
	// leaderHeard is when this member last heard from the leader that it follows.
	leaderHeard time.Time
	// stepping is the message from a peer that raft is handling, or nil.
	stepping *raftpb.Message

	writes int // appends with entries that the appender has not completed
	// heldProposals wait for the disk, so that they share the next write.
	heldProposals []*proposal
	// diskProgress is the tick at which the disk was last known to work.
	diskProgress uint64
	// diskKeptUp is the last tick at which this member led, and had stored all that was committed.
	diskKeptUp uint64
	diskHangs  pacing.Failure // while this member leads

	reads     readRounds
	rollCalls []*rollCall

	confs []*confRequest
	// confPending is true while a membership change is in the log and not applied: raft takes one at a time.
	confPending bool
	// caughtUp is true for a leader that has applied an entry of its own term. Before that, raft replaces a membership
	// change by an empty entry without an error.
	caughtUp bool

	// campaignEarlyUntil is the last tick at which this member campaigns without waiting for its election timeout,
	// because the leader's process has exited.
	campaignEarlyUntil uint64
	secondCampaign     secondCampaign
	// elections is the number of terms that have begun since this member knew a leader.
	elections int
	// stopAt is the tick at which to stop without another leader, 0 while the store is not stopping.
	stopAt uint64
}

// maxWrites is how many appends may be in progress before further proposals are held to be written together.
const maxWrites = 2

func newLoop(s *Store) *loop {
	l := &loop{
		s:         s,
		node:      s.node,
		ticks:     1, // because 0 means "never" in other fields
		lastHeard: map[uint64]uint64{},
		reads:     readRounds{boot: s.boot},
	}
	l.role.term = s.node.BasicStatus().GetTerm()
	s.view.setRole(l.role)
	return l
}

func (l *loop) run(ctx context.Context) {
	ticker := time.NewTicker(l.s.cfg.Tick)
	defer ticker.Stop()
	slow := time.NewTimer(l.slowTick())
	defer slow.Stop()
	defer l.failWaiting()
	defer func() {
		switch v := recover().(type) {
		case nil:
		case inconsistentLog:
			l.failInconsistent(v)
		default:
			panic(v)
		}
	}()
	stop := ctx.Done()
	l.campaignIfAlone()
	for {
		ticks := ticker.C
		if l.isIdleSoleMember() {
			ticks = slow.C
		}
		select {
		case <-l.s.inbox.wake:
		case <-ticks:
			l.tick()
			slow.Reset(l.slowTick())
		case <-stop:
			if l.s.crashed(ctx) || !l.beginStop() {
				return
			}
			stop = nil
		case <-l.s.failed:
			return
		}
		_ = l.s.at(Turn)
		l.step(l.s.inbox.take())
		l.processReady()
		if l.stopAt > 0 && (!l.role.leads || l.ticks >= l.stopAt) {
			return
		}
	}
}

// isIdleSoleMember reports whether this member leads a group of one and waits for nothing. Its ticks then time neither
// heartbeats nor elections.
func (l *loop) isIdleSoleMember() bool {
	return l.role.leads && l.writes == 0 && l.stopAt == 0 && len(l.s.view.membership().members) == 1
}

// slowTick returns the time until the next tick of a member that rests alone. Such ticks keep the age of [Store.Stale]
// well below an election timeout.
func (l *loop) slowTick() time.Duration {
	return pacing.UntilBeat(l.s.cfg.Tick * time.Duration(l.s.cfg.ElectionTicks) / 4)
}

// step passes the items from the inbox to raft.
func (l *loop) step(in inboxItems) {
	l.writes -= in.appended
	if in.appended > 0 || l.writes == 0 {
		l.diskProgress = l.ticks
	}
	if in.appended > 0 {
		l.noteDiskWorks()
	}
	for _, m := range in.local {
		l.noteApplied(m)
		_ = l.node.Step(m)
	}
	for _, m := range in.remote {
		l.lastHeard[m.GetFrom()] = l.ticks
		l.noteResponse(m.GetFrom())
		if m.GetFrom() == l.role.leader {
			l.leaderHeard = time.Now()
		}
		l.stepping = m
		_ = l.node.Step(m) // an error means that raft has no use for the message
		l.stepping = nil
	}
	for _, call := range in.calls {
		call(l)
	}
	l.heldProposals = append(l.heldProposals, in.proposals...)
	if len(l.heldProposals) > 0 && (l.writes < maxWrites || !l.role.leads) { // rejected ones can go to the next leader
		l.propose(l.heldProposals)
		l.heldProposals = nil
	}
	l.reads.waiting = append(l.reads.waiting, in.reads...)
	l.reads.next(l.node)
	l.confs = append(l.confs, in.confs...)
	l.changeMembers()
}

// noteApplied reads from the applier's responses when the next membership change is possible.
func (l *loop) noteApplied(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgStorageApplyResp {
		return
	}
	for _, e := range m.Entries {
		if e.GetType() != raftpb.EntryNormal {
			l.confPending = false
		}
		if l.role.leads && e.GetTerm() == l.role.term {
			l.caughtUp = true
		}
	}
}

// processReady distributes the work that raft has ready: to the appender, the applier and the transport.
func (l *loop) processReady() {
	for l.node.HasReady() {
		rd := l.node.Ready()
		l.noteRole(rd)
		l.reads.complete(rd.ReadStates)
		l.reads.next(l.node)
		var out []*raftpb.Message
		for _, m := range rd.Messages {
			switch m.GetTo() {
			case raft.LocalAppendThread:
				if len(m.Entries) > 0 {
					l.writes++
				}
				l.s.appends.push(appendWork{m: m})
			case raft.LocalApplyThread:
				l.s.applies.push(applyWork{m: m})
			default:
				out = append(out, m)
			}
		}
		l.send(out)
	}
}

// noteRole publishes the results of elections.
func (l *loop) noteRole(rd raft.Ready) {
	r := l.role
	if !raft.IsEmptyHardState(rd.HardState) {
		r.term = rd.GetTerm()
		l.s.committed.Store(rd.GetCommit())
	}
	if rd.SoftState != nil {
		l.planSecondCampaign(rd.SoftState)
		if r.leader != rd.Lead {
			if r.leader != 0 {
				r.former, r.formerHeard = "", time.Time{}
				if m, ok := l.s.view.membership().member(r.leader); ok && !r.leads {
					r.former, r.formerHeard = m.NodeID, l.leaderHeard
				}
			}
			l.leaderHeard = time.Now() // a message of the new leader has changed the state
		}
		r.leader, r.leads = rd.Lead, rd.RaftState == raft.StateLeader
	}
	if r == l.role {
		return
	}
	was := l.role
	l.role = r
	l.countElections(was)
	if was.leads && (!r.leads || r.term != was.term) {
		l.failLeaderWork()
	}
	switch leader := l.s.view.membership().name(r.leader); {
	case r.leads != was.leads || r.leader != was.leader:
		l.s.log.Info("leader changed", "term", r.term, "leader", leader, "leads", r.leads)
	case r.term != was.term:
		l.s.log.Info("new election round", "term", r.term, "leader", leader, "leads", r.leads)
	}
	if r.leads && (!was.leads || r.term != was.term) {
		l.caughtUp = false
		l.publishReachable() // the members that have voted
	}
	l.s.view.setRole(r)
}

// failLeaderWork ends all requests that only the leader can complete.
func (l *loop) failLeaderWork() {
	l.caughtUp, l.confPending = false, false
	l.s.pending.failAll(ErrLeadershipLost)
	for _, c := range l.confs {
		c.end(ErrLeadershipLost)
	}
	l.confs = nil
	l.failRollCalls(&ErrNotLeader{})
}

func (l *loop) send(out []*raftpb.Message) {
	for _, m := range out {
		if m.GetType() == raftpb.MsgSnap {
			l.s.snapshotsSending.Add(1)
		}
	}
	if len(out) > 0 {
		l.s.cfg.Transport.Send(out)
	}
}

func (l *loop) tick() {
	l.ticks++
	l.tickRaft()
	l.reads.tick(l.node)
	l.expireRollCalls()
	l.publishReachable()
	l.publishLeaderSeen()
	if l.role.leads {
		l.promote()
		l.changeMembers()
		l.resignIfDiskHangs()
	}
}

// isReachable reports whether a member was heard from within an election timeout.
func (l *loop) isReachable(id uint64) bool {
	at, ok := l.lastHeard[id]
	return id == l.s.self || ok && l.ticks-at <= uint64(l.s.cfg.ElectionTicks)
}

// publishReachable publishes which members are reachable, if that has changed.
func (l *loop) publishReachable() {
	now := map[uint64]bool{}
	same := true
	before := l.s.reachable.Load()
	members := l.s.view.membership().members
	for _, m := range members {
		now[m.RaftID] = l.isReachable(m.RaftID)
		same = same && before != nil && (*before)[m.RaftID] == now[m.RaftID]
	}
	if !same || before == nil || len(*before) != len(now) {
		l.s.reachable.Store(&now)
	}
}

// publishLeaderSeen publishes the present time if there is a leader.
func (l *loop) publishLeaderSeen() {
	at, heard := l.lastHeard[l.role.leader]
	justHeard := heard && at+1 >= l.ticks
	if l.role.leads || justHeard {
		now := time.Now()
		l.s.leaderSeen.Store(&now)
	}
}

// beginStop transfers leadership before the store stops. It returns false if there is nothing to wait for.
func (l *loop) beginStop() bool {
	to := l.successor()
	if to == 0 {
		return false
	}
	l.stopAt = l.ticks + uint64(l.s.cfg.ElectionTicks)
	l.node.TransferLeader(to)
	return true
}

// failWaiting ends all requests that still wait when the loop has ended.
func (l *loop) failWaiting() {
	in := l.s.inbox.close()
	for _, p := range slices.Concat(l.heldProposals, in.proposals) {
		p.end(proposalResult{err: ErrStopped})
	}
	for _, c := range slices.Concat(l.confs, in.confs) {
		c.end(ErrStopped)
	}
	for _, r := range slices.Concat(l.reads.all(), in.reads) {
		r.end(0, ErrStopped)
	}
	l.failRollCalls(ErrStopped)
}
