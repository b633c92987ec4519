package raftstore

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// ErrOutdatedLog ends Run on a member that lacks entries which it has acknowledged to the leader. That leader never
// sends them again. The member may have forgotten votes too, so it should be replaced by one with a new raft id.
//
// Only a leader that has received the acknowledgments reveals this. For a later one, the member is merely behind.
var ErrOutdatedLog = errors.New("the raft log of this manager is inconsistent: it lacks changes that it has " +
	"confirmed, because the disk was restored from an older copy or has lost writes")

// failInconsistent stops the store after raft has panicked.
func (l *loop) failInconsistent(cause inconsistentLog) {
	// A heartbeat commits only what this member has acknowledged, and raft checks only that the log is that long.
	// After any other inconsistency, this log may be the one with the newest data.
	if l.stepping.GetType() == raftpb.MsgHeartbeat {
		l.s.fail(fmt.Errorf("%s: %w", l.s.cfg.Dir, ErrOutdatedLog))
		return
	}
	l.s.fail(fmt.Errorf("%s: %w", l.s.cfg.Dir, cause))
}
