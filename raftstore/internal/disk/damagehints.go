package disk

import (
	"errors"
	"fmt"

	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// These hints tell an operator what to do about damaged files in a manager's Raft directory.

// DamageHint is the hint for a manager whose raft data cannot be used. It follows a full stop.
const DamageHint = "Waiting will not help. " +
	"If the other managers have a leader: (1) run 'miniswarm leave --force' here, " +
	"(2) 'miniswarm node demote' and 'node rm' on the leader, (3) 'miniswarm join' here. " +
	"If not, recover from another manager or a backup (docs/recovery.md)"

// readFailureHint is the hint for a file that the system cannot read. It follows a full stop.
const readFailureHint = "The data may be intact: check the file, and look for disk errors in 'dmesg'"

// WithHint adds a hint to an error from decrypting or decoding this manager's raft data. A
// [codec.VersionError] has its own hint.
func WithHint(err error) error {
	if _, ok := errors.AsType[*codec.VersionError](err); ok {
		return err
	}
	if isReadFailure(err) {
		return fmt.Errorf("%w. %s", err, readFailureHint)
	}
	if errors.Is(err, ErrCannotOpen) {
		return fmt.Errorf("%w. If you replaced raft.key in the state directory, "+
			"put the original back; otherwise the data is damaged. %s", err, DamageHint)
	}
	return fmt.Errorf("%w. This manager's data is unusable. %s", err, DamageHint)
}
