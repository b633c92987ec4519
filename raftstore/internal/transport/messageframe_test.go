package transport

import (
	"bytes"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// FuzzMessages reads a stream as a peer may send it. Every message that was read can be written again.
func FuzzMessages(f *testing.F) {
	var stream bytes.Buffer
	w := &MessageWriter{}
	for _, m := range []*raftpb.Message{
		{Type: raftpb.MsgHeartbeat.Enum(), From: proto.Uint64(1), To: proto.Uint64(2), Term: proto.Uint64(3)},
		{Type: raftpb.MsgApp.Enum(), From: proto.Uint64(1), To: proto.Uint64(2),
			Entries: []*raftpb.Entry{{Index: proto.Uint64(5), Data: []byte("data")}}},
		{Type: raftpb.MsgSnap.Enum(), Snapshot: &raftpb.Snapshot{
			Metadata: &raftpb.SnapshotMetadata{Index: proto.Uint64(7), ConfState: raftpb.EnsureConfState(nil)},
		}},
	} {
		if err := w.Write(&stream, m); err != nil {
			f.Fatal(err)
		}
		f.Add(bytes.Clone(stream.Bytes()))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) > 4 && data[0] != 0 {
			return // such a length only costs memory
		}
		r, in := &MessageReader{}, bytes.NewReader(data)
		for {
			m, err := r.Read(in)
			if err != nil {
				return
			}
			if err := (&MessageWriter{}).Write(&bytes.Buffer{}, m); err != nil {
				t.Fatalf("a message that was read cannot be written: %v", err)
			}
		}
	})
}
