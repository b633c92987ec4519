package raftstore

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
	"github.com/miniswarm/miniswarm/raftstore/internal/disk"
)

// Config describes one member of the group.
type Config struct {
	// Dir is the directory for log and snapshots. If it does not exist it is created, readable by its owner only.
	Dir string
	// NodeID is the cluster node that this member runs on.
	NodeID string
	// RaftID is this member's id in the group. If it is 0 the id comes from Dir, or is chosen at random when
	// bootstrapping.
	RaftID uint64
	// ClusterID, if set, must be the one that the directory was created with.
	ClusterID string
	// Addr is the host:port at which the other members reach this one.
	Addr string
	// Bootstrap makes this member the first of a new group if Dir has no store yet.
	Bootstrap bool
	// Peers are the members known so far, from the response to a join request. A new member must answer the leader's
	// messages before the log can tell it the leader's address.
	Peers []protocol.Member
	// Transport carries messages to the other members.
	Transport Transport
	// Key encrypts what is written to Dir: KeySize bytes. Each member can have its own.
	Key []byte
	// OlderKeys decrypt records that were written before Key was in use. Nothing new is encrypted with them.
	OlderKeys [][]byte
	// Logger may be nil.
	Logger *slog.Logger
	// Tick is raft's unit of time, 100 ms if 0.
	Tick time.Duration
	// ElectionTicks is the election timeout, 10 if 0: a follower that does not hear from the leader for that time, plus
	// a random time of up to the same length, campaigns. HeartbeatTicks is the time between two heartbeats, 1 if 0.
	ElectionTicks, HeartbeatTicks int
	// SnapshotEvery is the number of log entries between snapshots. If it is 0 the cluster's settings decide. A
	// snapshot is also taken when the entries since the last one exceed both 64 MiB and twice its size.
	SnapshotEvery uint64
	// KeepEntries is the number of entries before a snapshot that stay in memory, for followers that are only a little
	// behind. If it is 0 the cluster's settings decide. Their size is never more than 16 MiB.
	KeepEntries uint64
	// Now is the clock for transactions without a time; nil means the system's.
	Now func() time.Time
	// Hooks are for simulations.
	Hooks Hooks
	// Timings receive durations for metrics.
	Timings Timings
}

// Timings are called after each event of their kind, from any goroutine. They must return at once. Nil functions are
// not called.
type Timings struct {
	// Commit receives the time from the proposal of a transaction until it was applied here. Refused and lost
	// transactions count too.
	Commit func(time.Duration)
	// Sync receives the time in which the disk made entries of the log durable.
	Sync func(time.Duration)
}

// KeySize is the length of Config.Key in bytes.
const KeySize = disk.KeySize

// MaxTxnBytes is the largest transaction as it is encoded. Swarm's limit is 1.5 MiB; bulk changes fit here in one.
const MaxTxnBytes = codec.MaxTxnBytes

// Limits that need no setting.
const (
	maxMessageBytes   = 1 << 20   // of entries in one message, unless one entry is larger
	maxInflightBytes  = 32 << 20  // of unacknowledged entries on the way to a follower
	maxInflightMsgs   = 512       // unacknowledged messages on the way to a follower
	maxApplyBytes     = 32 << 20  // of committed entries in one message to the applier
	maxProposalBytes  = 128 << 20 // of proposals that wait for their result
	maxKeptBytes      = 16 << 20  // of entries kept in memory before a snapshot
	snapshotAfter     = 64 << 20  // bytes of entries since the last snapshot
	maxInboxMessages  = 8192      // received messages that wait; more are dropped, as a network would
	promoteWithin     = 1000      // entries by which a learner may be behind to become a voter
	maxRemovedMembers = 1024      // former members remembered
)

func (c *Config) withDefaults() (Config, error) {
	d := *c
	if d.Logger == nil {
		d.Logger = slog.New(slog.DiscardHandler)
	}
	if d.Tick == 0 {
		d.Tick = 100 * time.Millisecond
	}
	if d.ElectionTicks == 0 {
		d.ElectionTicks = 10
	}
	if d.HeartbeatTicks == 0 {
		d.HeartbeatTicks = 1
	}
	if d.Now == nil {
		d.Now = time.Now
	}
	switch {
	case d.Dir == "":
		return d, fmt.Errorf("the configuration has no directory; %w", errBug)
	case d.NodeID == "":
		return d, fmt.Errorf("the configuration has no node id; %w", errBug)
	case d.Addr == "":
		return d, fmt.Errorf("the configuration has no address for this manager; "+
			"if state.json in the state directory was edited, undo that; otherwise %w", errBug)
	case d.Transport == nil:
		return d, fmt.Errorf("the configuration has no transport; %w", errBug)
	case d.Tick < 0 || d.HeartbeatTicks < 1 || d.ElectionTicks <= d.HeartbeatTicks:
		return d, fmt.Errorf("invalid timing: tick %v, heartbeat every %d ticks, election after %d ticks; "+
			"an election must take more ticks than a heartbeat", d.Tick, d.HeartbeatTicks, d.ElectionTicks)
	}
	return d, nil
}
