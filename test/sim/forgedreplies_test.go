package sim

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miniswarm/miniswarm/raftstore"
)

// forgedReply is a kind of reply that a forgingTransport makes up.
type forgedReply string

const (
	// heartbeatReplies: every heartbeat gets a reply, also from dead members. This is equivalent to a leader that
	// removes members without checking who responds.
	heartbeatReplies forgedReply = "ghosts"
	// snapshotReplies: learners seem to have received a snapshot that was never sent. This is equivalent to a leader
	// that promotes learners before they have caught up.
	snapshotReplies forgedReply = "hollow"
)

// forgingTransport is a transport that replies in the name of the receivers.
type forgingTransport struct {
	raftstore.Transport
	forged forgedReply
	local  raftstore.Local
}

func (f *forgingTransport) Attach(local raftstore.Local) {
	f.local = local
	f.Transport.Attach(local)
}

func (f *forgingTransport) Send(msgs []*raftpb.Message) {
	store, _ := f.local.(*raftstore.Store)
	learners := map[uint64]bool{}
	for _, m := range store.Members() {
		learners[m.RaftID] = m.Learner
	}
	passed := make([]*raftpb.Message, 0, len(msgs))
	for _, m := range msgs {
		answer := &raftpb.Message{From: proto.Uint64(m.GetTo()), To: proto.Uint64(m.GetFrom()),
			Term: proto.Uint64(m.GetTerm())}
		switch {
		case f.forged == heartbeatReplies && m.GetType() == raftpb.MsgHeartbeat:
			answer.Type = raftpb.MsgHeartbeatResp.Enum()
			passed = append(passed, m)
		case f.forged == snapshotReplies && m.GetType() == raftpb.MsgSnap && learners[m.GetTo()]:
			answer.Type = raftpb.MsgAppResp.Enum()
			answer.Index = proto.Uint64(m.GetSnapshot().GetMetadata().GetIndex())
			f.local.SnapshotSent(m.GetTo(), nil)
		default:
			passed = append(passed, m)
			continue
		}
		_ = f.local.Receive(answer)
	}
	f.Transport.Send(passed)
}
