package disk

import (
	"errors"
	"fmt"

	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// DamageAdvice says what to do about a manager whose raft data cannot be used.
const DamageAdvice = "if the other managers have a leader, remove this manager from the cluster and join it again " +
	"('miniswarm leave --force' here, 'miniswarm node demote' and 'node rm' on the leader, " +
	"then 'miniswarm join' here); " +
	"if there is no leader, run 'miniswarm recover' on another manager, or 'miniswarm recover --from BACKUP'"

// WithAdvice adds the next step to an error from decrypting or decoding this manager's raft data. A
// [codec.VersionError] has its own next step.
func WithAdvice(err error) error {
	if _, ok := errors.AsType[*codec.VersionError](err); ok {
		return err
	}
	if errors.Is(err, ErrCannotOpen) {
		return fmt.Errorf("%w; if the file raft.key in the state directory was replaced, "+
			"put the original back; otherwise the data is damaged: %s", err, DamageAdvice)
	}
	return fmt.Errorf("%w; this manager cannot use its copy of the cluster's data: %s", err, DamageAdvice)
}
