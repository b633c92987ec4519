package raftstore

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
)

// A store stops while it applies committed entries. The raft loop has ended when the applier reaches a membership
// change, which therefore has to wait for the next start. So must all later entries: otherwise a snapshot could have a
// later index and lack the change.
func TestNothingIsAppliedAfterAMembershipChangeThatHasToWait(t *testing.T) {
	s, err := Open(newGroup(t, 1, func(c *Config) { c.Bootstrap = true }).config("n1", storetest.Dir(t)))
	if err != nil {
		t.Fatal(err)
	}
	defer s.disk.Close()
	close(s.loopDone)
	at := s.applier.index
	entry := func(typ raftpb.EntryType, data []byte, err error) *raftpb.Entry {
		if err != nil {
			t.Fatal(err)
		}
		at++
		return &raftpb.Entry{Type: typ.Enum(), Index: proto.Uint64(at), Term: proto.Uint64(1), Data: data}
	}
	write := func(id string) *raftpb.Entry {
		data, err := codec.EncodeEntry(codec.ProposalID{}, createConfig(id, 1))
		return entry(raftpb.EntryNormal, data, err)
	}
	before := write("before")
	added := protocol.Member{RaftID: 7, NodeID: "n7", Addr: "n7:1", Learner: true}
	cc := confChange{Kind: confAdd, Member: added}.raftChange()
	data, err := proto.Marshal(cc)
	change := entry(raftpb.EntryConfChange, data, err)
	if err := s.applier.run([]applyWork{
		{m: &raftpb.Message{Entries: []*raftpb.Entry{before, change, write("after")}}},
		{m: &raftpb.Message{Entries: []*raftpb.Entry{write("later")}}},
	}); err != nil {
		t.Fatal(err)
	}
	st, snap := s.Status(), s.Snapshot()
	if st.Applied != before.GetIndex() || snap.Config("before") == nil {
		t.Errorf("applied up to %d, want %d", st.Applied, before.GetIndex())
	}
	if snap.Config("after") != nil || snap.Config("later") != nil {
		t.Error("an entry after the membership change was applied")
	}
	if _, known := s.view.membership().member(7); known {
		t.Error("the membership change was applied")
	}
}
