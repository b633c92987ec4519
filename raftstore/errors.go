package raftstore

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/miniswarm/miniswarm/raftstore/internal/transport"
)

var (
	// ErrLeadershipLost ends a write with unknown outcome: this member was the leader when it proposed the change, and
	// lost leadership before it knew the result. Read the object before you repeat the write.
	ErrLeadershipLost = errors.New("leadership was lost while the change was being stored, " +
		"so the change may or may not have been made")
	// ErrStopped ends all waiting calls when the store stops, and all later calls. The outcome of a write in progress
	// is unknown.
	ErrStopped = transport.ErrStopped
	// ErrLagged ends a watch whose reader was too slow. Start a new watch; it begins with a new snapshot.
	ErrLagged = errors.New("the cluster changed faster than this watch was read: start a new watch")
	// ErrRemoved ends Run on a member that is not part of the group any more. Its directory is of no further use.
	ErrRemoved = transport.ErrRemoved
	// ErrTooLarge refuses a transaction that is larger than MaxTxnBytes. The text is Swarm's.
	ErrTooLarge = errors.New("raft: raft message is too large and can't be sent")
	// ErrQuorum refuses the removal of a member that the group needs for its majority. The text is Swarm's.
	ErrQuorum = errors.New("raft: member cannot be removed, because removing it may result in loss of quorum")
	// ErrNoMember means that there is no member with that raft id.
	ErrNoMember = transport.ErrNoMember
)

// errBug is appended to errors that only a bug can cause.
var errBug = errors.New("this is a bug in miniswarm, please report it")

// errJustRemoved is [ErrNoMember] for a member that was removed while its address was being changed. The text
// appears in that member's log.
var errJustRemoved = fmt.Errorf("%w anymore: your node was just demoted or removed", ErrNoMember)

// diskHint returns the hint for a failed change in the store's directory.
func diskHint(err error) string {
	switch {
	case errors.Is(err, errBug):
		return "nothing else: the disk is not the cause, and no data is lost"
	case errors.Is(err, syscall.EIO):
		return "the disk may be failing: look for its errors with 'dmesg'"
	case errors.Is(err, syscall.EMFILE):
		return "raise the daemon's limit of open files (LimitNOFILE in systemd) and restart it"
	}
	return "check that the state directory has space and is writable"
}

// ErrNotLeader means that this member is not the leader. Nothing was changed.
type ErrNotLeader struct {
	// Leader is the leader's raft id, 0 if there is no leader at the moment.
	Leader uint64
	// NodeID and Addr are the leader's, empty if unknown.
	NodeID, Addr string
}

func (e *ErrNotLeader) Error() string {
	if e.Leader == 0 {
		return "this manager is not the leader, and there is no leader at the moment"
	}
	return fmt.Sprintf("this manager is not the leader; the leader is %s at %s", e.NodeID, e.Addr)
}

// timeoutError is [context.DeadlineExceeded] in plain words.
type timeoutError struct{}

func (timeoutError) Error() string { return "timed out" }
func (timeoutError) Unwrap() error { return context.DeadlineExceeded }

// joinedMeanwhileError is [ErrNoMember] for a learner that became a voter while its address was being changed.
type joinedMeanwhileError struct{}

func (joinedMeanwhileError) Error() string {
	return "the change collided with the last step of making your node a manager; the next attempt should succeed"
}
func (joinedMeanwhileError) Unwrap() error { return ErrNoMember }

// causeOf is [context.Cause] for errors that people read.
func causeOf(ctx context.Context) error {
	err := context.Cause(ctx)
	if err == context.DeadlineExceeded { // a cause that wraps it has its own words
		return timeoutError{}
	}
	return err
}
