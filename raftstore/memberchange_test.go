package raftstore

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// FuzzMembershipChanges decodes membership changes, which come from the log or from a leader.
func FuzzMembershipChanges(f *testing.F) {
	for _, kind := range []confKind{confAdd, confPromote, confRemove, confAddress} {
		cc := confChange{Boot: 1, Seq: 2, Kind: kind,
			Member: protocol.Member{RaftID: 3, NodeID: "n", Addr: "a:1"}}.raftChange()
		data, err := proto.Marshal(cc)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(_ *testing.T, data []byte) {
		_, _, _ = decodeConf(&raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data})
	})
}
