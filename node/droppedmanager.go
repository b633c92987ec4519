package node

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// The cluster's epoch is a number that grows with every recovery; see cluster.NextEpoch. A removed manager compares
// epochs to tell an ordinary demotion from a recovery that has left it out.

// isLeftOut reports whether a manager has ended because of a recovery, and not of a demotion. Unless the agent has
// followed the recovered cluster already, one of the other managers has refused it, and knows.
func (m *membership) isLeftOut(search *recoverySearch) bool {
	peers := make(map[string]string)
	for _, member := range search.members {
		peers[member.NodeID] = member.Addr
	}
	m.mu.Lock()
	hasFollowed := m.state.Epoch > search.epoch
	m.mu.Unlock()
	return hasFollowed || m.askForRecovery(context.Background(), search, peers) != "" // each query has a timeout
}

// keepManager saves the files of a manager that a recovery has left out, because its log may be the newer one.
func (m *membership) keepManager() error {
	if err := recovery.KeepManager(m.node.cfg.StateDir); err != nil {
		return err
	}
	m.logger.Warn("kept this former manager's data",
		"dir", filepath.Join(m.node.cfg.StateDir, recovery.FormerManagerDir),
		"todo", "the directory contains secrets: delete it once you are sure that the recovered cluster lacks nothing")
	return nil
}

// saveRemovalEpoch saves the epoch in which the other managers removed this manager. The node was either demoted, or
// the cluster was recovered without it. The difference shows when the agent hears the cluster's present epoch.
func (m *membership) saveRemovalEpoch(lm *localManager) {
	epoch, known := lm.store.Epoch()
	if !known {
		return
	}
	if err := m.updateState(func(s *statedir.State) { s.Managed = &epoch }); err != nil {
		m.logger.Warn("cannot save this node's role change", "err", err,
			"todo", "this node is a worker now; check that its state directory has space and is writable")
	}
}

// forgetDemotion deletes the saved epoch if the cluster still has the same one: this node was only demoted, and a
// later recovery does not concern it.
func (m *membership) forgetDemotion() {
	m.mu.Lock()
	demoted := m.state.Managed != nil && *m.state.Managed >= m.state.Epoch
	m.mu.Unlock()
	if !demoted {
		return
	}
	if err := m.updateState(func(s *statedir.State) { s.Managed = nil }); err != nil {
		m.logger.Warn("cannot update this node's state file", "err", err,
			"todo", "check that the state directory has space and is writable")
	}
}

// droppedReason says that the cluster was recovered without this former manager, which is a worker now. It returns ""
// otherwise.
func (m *membership) droppedReason() string {
	if m.manager() != nil {
		return ""
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.state
	if s.Managed == nil || *s.Managed >= s.Epoch {
		return ""
	}
	return fmt.Sprintf("the cluster was recovered without this manager at %s, so this node is a worker now. "+
		"To make it a manager again, run 'miniswarm node promote %s' on a manager",
		cluster.EpochTime(s.Epoch).Format(time.RFC3339), m.nodeID)
}
