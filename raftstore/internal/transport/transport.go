// Package transport carries raft's messages and snapshots between members.
//
// [NewHTTP] returns the transport that managers use; package raftstore serves the other end. [Network] connects members
// in one process, with fault injection, for tests and simulations. [Alone] is for groups that never have a second
// member.
package transport

import (
	"context"
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

var (
	// ErrStopped means that the store has stopped.
	ErrStopped = errors.New("this manager has stopped (for example after a demotion, a failure or a shutdown)")
	// ErrRemoved means that a member is not part of the group any more. The text is Swarm's.
	ErrRemoved = errors.New("raft: member was removed from the cluster")
	// ErrNoMember means that there is no member with that raft id.
	ErrNoMember = errors.New("there is no such manager")
)

// Transport carries messages to other members. Raft tolerates messages that are lost, late, duplicated or out of order.
// A transport should reconnect quickly to a peer that comes back.
//
// Attach is called first, once. The other methods may be called from any goroutine and at any time after it; Send and
// SetMembers must not block.
type Transport interface {
	// Attach sets the member that the transport works for.
	Attach(local Local)
	// Run works until ctx is done and returns when everything that it started has ended.
	Run(ctx context.Context) error
	// SetMembers sets the members of the group, the local one included. Connections to all others end.
	SetMembers(members []protocol.Member)
	// Meet adds another address at which a member may be: its own claim, or an older address. The transport tries that
	// address when the one from SetMembers does not respond. Only NodeID and Addr of m count. Meet may be called before
	// Attach.
	Meet(m protocol.Member)
	// Send queues messages for their receivers or drops them. A snapshot message (MsgSnap) makes the transport send the
	// file of that snapshot as well, and report the result to SnapshotSent in any case. Other lost messages are
	// reported to Unreachable.
	Send(msgs []*raftpb.Message)
}

// Local is the member that a transport works for: a raftstore.Store. Its methods may be called concurrently. Only
// ReceiveSnapshot may block.
type Local interface {
	// Member returns the local member with its own idea of its address.
	Member() protocol.Member
	// Epoch returns the epoch of the cluster in the member's tables. known is false for a new member without tables.
	Epoch() (epoch uint64, known bool)
	// Boot returns a random number that identifies this run of the member.
	Boot() uint64
	// Receive takes a message from a peer. It returns ErrRemoved if the peer is not part of the group any more; the
	// transport tells the peer so.
	Receive(m *raftpb.Message) error
	// Unreachable reports that messages to a peer are being lost.
	Unreachable(raftID uint64)
	// Gone reports that the connection to the peer broke and a new one was refused: its process has probably exited.
	Gone(raftID uint64)
	// Removed reports that a peer says that this member is not part of the group any more.
	Removed()
	// OpenSnapshot opens the stored snapshot with that index.
	OpenSnapshot(index uint64) (SnapshotSource, error)
	// SnapshotSent reports the result of sending a snapshot to a peer.
	SnapshotSent(raftID uint64, err error)
	// ReceiveSnapshot stores the snapshot that a peer's message m announced, then takes the message. next returns the
	// chunks until io.EOF.
	ReceiveSnapshot(m *raftpb.Message, next func() ([]byte, error)) error
}

// SnapshotSource is an open snapshot.
type SnapshotSource interface {
	// Next returns the next chunk, or io.EOF after the last.
	Next() ([]byte, error)
	// Close releases the file.
	Close() error
}
