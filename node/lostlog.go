package node

import (
	"path/filepath"
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// This file detects a manager that has lost its Raft log but still has its certificate. It no longer knows how it has
// voted, so it must join the Raft group again as a new member.

const (
	// logIsLost describes a manager that has started without its raft directory, and hintLostLog says what to do.
	logIsLost   = "this manager's copy of the cluster's data is missing"
	hintLostLog = "Start all other managers: once they have a leader, this one gets a new copy automatically. " +
		"If they cannot elect one without it, run 'miniswarm recover' on one of them. " +
		"If no other manager is left, use a backup: 'miniswarm recover --from FILE' (docs/recovery.md)."
)

// hasLog reports whether a state directory has a manager's copy of the cluster's data.
func hasLog(stateDir string) bool { return raftstore.Exists(filepath.Join(stateDir, statedir.RaftDir)) }

// wasMember reports whether the node was in the raft group. The manager that has created the cluster saves no raft id.
func wasMember(state *statedir.State, nodeID string) bool {
	return state.RaftID != 0 ||
		slices.ContainsFunc(state.Managers, func(a protocol.ManagerAddr) bool { return a.NodeID == nodeID })
}
