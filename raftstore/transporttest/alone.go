package transporttest

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/transport"
)

// Alone returns a Transport without connections, for groups that never have a second member: in tests and tools.
func Alone() transport.Transport { return &alone{} }

type alone struct{ local transport.Local }

func (a *alone) Attach(local transport.Local)  { a.local = local }
func (a *alone) SetMembers([]protocol.Member)  {}
func (a *alone) Meet(protocol.Member)          {}
func (a *alone) Run(ctx context.Context) error { <-ctx.Done(); return nil }

var errAlone = errors.New("this manager was set up without connections to other managers")

func (a *alone) Send(msgs []*raftpb.Message) {
	for _, m := range msgs {
		if m.GetType() == raftpb.MsgSnap {
			a.local.SnapshotSent(m.GetTo(), errAlone)
		} else {
			a.local.Unreachable(m.GetTo())
		}
	}
}
