package node

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/node/role"
	"github.com/miniswarm/miniswarm/raftstore"
)

// This file handles a manager that still has its certificate, but has lost its Raft log, or the end of it, as after the
// restore of a disk snapshot. It no longer knows how it has voted, so it must rejoin the Raft group as a new member.

const (
	// logIsLost describes a manager that has started without its raft directory, and hintLostLog says what to do.
	logIsLost   = "this manager's copy of the cluster's data is missing"
	hintLostLog = "Start all other managers: once they have a leader, this one gets a new copy automatically. " +
		"If they cannot elect one without it, run 'miniswarm recover' on one of them. " +
		"If no other manager is left, use a backup: 'miniswarm recover --from FILE' (docs/recovery.md)."

	logIsOutdated   = "this manager's copy of the cluster's data is outdated, as after the restore of a disk snapshot"
	hintOutdatedLog = "Start all other managers: this one then catches up automatically. " +
		"Do not run 'miniswarm leave' or 'miniswarm recover' here while another manager is left (docs/recovery.md)."
)

// hasLog reports whether a state directory has a manager's copy of the cluster's data.
func hasLog(stateDir string) bool { return raftstore.Exists(filepath.Join(stateDir, statedir.RaftDir)) }

// wasMember reports whether the node was in the raft group. The manager that has created the cluster saves no raft id.
func wasMember(state *statedir.State, nodeID string) bool {
	return state.RaftID != 0 ||
		slices.ContainsFunc(state.Managers, func(a protocol.ManagerAddr) bool { return a.NodeID == nodeID })
}

// logProblem says what is wrong while lostLog is set, and what to do.
func (m *membership) logProblem() (problem, hint string) {
	if hasLog(m.node.cfg.StateDir) {
		return logIsOutdated, hintOutdatedLog
	}
	return logIsLost + " from " + m.raftDir(), hintLostLog
}

// requestNewLog reports an outdated log, and returns the error that makes package role replace it.
func (m *membership) requestNewLog(cause error) error {
	m.lostLog.Store(true)
	m.logger.Warn("manager's cluster data is outdated", "err", cause, "todo", hintOutdatedLog)
	return fmt.Errorf("%w: %w", role.ErrReplace, cause)
}

// keepReplacedLog sets the log aside once the leader has given this node a new raft id. That proves that the others
// have a quorum without the old member. After a crash before this step, they refuse the old member, and the node joins
// again.
func (m *membership) keepReplacedLog(raftID uint64) error {
	m.mu.Lock()
	isRetry := m.state.RaftID == raftID // the log is a learner's, and keeping one for each attempt would fill the disk
	m.mu.Unlock()
	if isRetry || !hasLog(m.node.cfg.StateDir) {
		return nil
	}
	dir, err := recovery.KeepFormerLog(m.node.cfg.StateDir)
	if err != nil {
		return fmt.Errorf("cannot set this manager's old copy of the cluster's data aside: %w", err)
	}
	m.logger.Info("old cluster data set aside", "dir", dir)
	return nil
}
