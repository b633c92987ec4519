package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/ingress/names"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/node/role"
	"github.com/miniswarm/miniswarm/raftstore"
)

// pollInterval is how often init looks whether its new cluster is ready.
const pollInterval = 10 * time.Millisecond

// membership is everything that runs on a machine while it is part of a cluster.
type membership struct {
	node   *Node
	nodeID string
	// state is what state.json holds. Its addresses never change; the other fields are guarded by mu.
	state  *statedir.State
	logger *slog.Logger

	agent   *agent.Agent
	engine  *engineclient.Adapter
	mesh    *ingress.Mesh // nil without a data plane
	names   *names.Server // idle without a data plane
	renewer *identity.Renewer
	roles   *role.Supervisor[*localManager]
	// removed is set from the removal of this manager until its node has a session again.
	removed atomic.Pointer[recoverySearch]
	// lostLog is set while a manager's log is missing or outdated, until it joins the raft group or becomes a worker.
	lostLog atomic.Bool

	// locked says that the data keys cannot be read. The agent and the data plane run, and nothing else.
	locked bool
	ending chan struct{} // closed when run begins to end

	transports *transports
	joined     chan struct{} // closed when a manager has accepted this node's first session
	joinedOnce sync.Once
	trust      chan protocol.Trust // of capacity 1: the latest word of the leader about the root CA

	stop    context.CancelCauseFunc
	done    chan struct{} // closed when run has returned
	closing sync.Once     // of the engine and the data plane
	saving  sync.Mutex    // held while state is written

	mu      sync.Mutex
	refused string // guarded by mu; why the leader refuses a session with this node, "" if it does not
	err     error  // guarded by mu; why run has returned
	// untrustedSince is when managers began to refuse this node's certificate, zero after a session. untrusted says that
	// this has lasted.
	untrustedSince time.Time // guarded by mu
	untrusted      bool      // guarded by mu
}

// newMembership prepares the parts. run starts them.
func newMembership(n *Node, state *statedir.State, first func() *cluster.Txn, peers []protocol.Member) (
	*membership, error,
) {
	creds := n.credentials.Current()
	if creds == nil {
		return nil, errors.New("this node has no certificate: run 'miniswarm leave --force', then join again. " +
			"Leaving deletes a manager's data: if no other manager is the leader, see docs/recovery.md instead")
	}
	m := emptyMembership(n, state, creds.Identity.NodeID)
	if err := m.prepareRenewer(); err != nil {
		return nil, err
	}
	if n.cfg.DataPlane { // first, because running containers need it, and a manager may take long to read its log
		agent.ServeSavedNames(filepath.Join(n.cfg.StateDir, statedir.AgentDir), m.names)
	}
	// A node that was promoted, but has not joined the raft group yet, has nothing to open. Neither has a manager
	// whose log is gone: it must not vote under its saved raft id, so it joins the group again.
	hasReplica := first != nil || len(peers) > 0 || raftstore.Exists(m.raftDir())
	if creds.Identity.Role == identity.Manager && hasReplica {
		lm, err := m.openManager(state.RaftID, first, peers)
		if err != nil {
			return nil, errors.Join(err, m.names.Close())
		}
		m.roles.StartWith(lm)
	} else if creds.Identity.Role == identity.Manager && wasMember(state, m.nodeID) {
		m.lostLog.Store(true)
		m.logger.Warn("manager's cluster data is missing", "dir", m.raftDir(), "todo", hintLostLog)
	}
	if err := m.prepareAgent(); err != nil {
		return nil, errors.Join(err, m.manager().Close(), m.names.Close())
	}
	return m, nil
}

// emptyMembership returns a membership without parts.
func emptyMembership(n *Node, state *statedir.State, nodeID string) *membership {
	own := *state
	m := &membership{
		node:       n,
		nodeID:     nodeID,
		state:      &own,
		logger:     n.cfg.Logger,
		names:      names.New(names.Config{Logger: n.cfg.Logger}),
		done:       make(chan struct{}),
		ending:     make(chan struct{}),
		joined:     make(chan struct{}),
		trust:      make(chan protocol.Trust, 1),
		transports: &transports{node: n, all: map[string]*http.Transport{}},
	}
	m.roles = newSupervisor(m)
	return m
}

// run returns when ctx ends or one of the parts fails, which ends the others. The engine and the data plane are still
// open then: see cleanUp and close.
func (m *membership) run(ctx context.Context) error {
	g, gctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(gctx, func() { close(m.ending) })()
	if !m.locked {
		g.Go(func() error { return m.roles.Run(gctx) })
		g.Go(func() error { return m.renewCertificate(gctx) })
	}
	if m.mesh != nil {
		g.Go(func() error { return m.mesh.Run(gctx) })
		g.Go(func() error { return m.announceKeys(gctx) })
	}
	g.Go(func() error { return m.agent.Run(gctx) })
	err := g.Wait()
	m.transports.close()
	if cause := context.Cause(ctx); cause != nil && (err == nil || errors.Is(err, context.Canceled)) {
		return cause
	}
	return err
}

// managers returns the managers that are known now: on a manager from the raft group, on a worker from its session.
func (m *membership) managers() []protocol.ManagerAddr {
	if lm := m.manager(); lm != nil {
		if all := lm.manager.Managers(); len(all) > 0 {
			return all
		}
	}
	return m.savedManagers()
}

// savedManagers returns the managers of the latest session, as saved on disk.
func (m *membership) savedManagers() []protocol.ManagerAddr {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.state.Managers)
}

// otherManagers returns the managers on other machines.
func (m *membership) otherManagers() []protocol.ManagerAddr {
	return slices.DeleteFunc(m.managers(), func(a protocol.ManagerAddr) bool { return a.NodeID == m.nodeID })
}

// allManagerAddrs returns every address where a manager may be, including this one. Former addresses of this manager
// are left out.
func (m *membership) allManagerAddrs() []protocol.ManagerAddr {
	all := append(m.otherManagers(), protocol.ManagerAddr{NodeID: m.nodeID, Addr: m.state.AdvertiseAddr})
	for _, a := range slices.Concat(m.savedManagers(), m.configuredManagerAddrs()) {
		if !slices.Contains(all, a) && a.NodeID != m.nodeID {
			all = append(all, a)
		}
	}
	return all
}

// initialManagerAddrs returns where the agent looks for managers at first. The saved address of the manager on this
// machine may be a former one. If this is the only manager, nobody else could tell the agent.
func (m *membership) initialManagerAddrs() []protocol.ManagerAddr {
	all := append(m.savedManagers(), m.configuredManagerAddrs()...)
	if m.manager() == nil {
		return all
	}
	isOwn := func(a protocol.ManagerAddr) bool { return a.NodeID == m.nodeID }
	return append(slices.DeleteFunc(all, isOwn), protocol.ManagerAddr{NodeID: m.nodeID, Addr: m.state.AdvertiseAddr})
}

// configuredManagerAddrs returns Config.ManagerAddrs. The node ids are unknown.
func (m *membership) configuredManagerAddrs() (all []protocol.ManagerAddr) {
	for _, s := range m.node.cfg.ManagerAddrs {
		if addr, err := identity.ParseAddr(s); err == nil { // New has refused the others
			all = append(all, protocol.ManagerAddr{Addr: addr})
		}
	}
	return all
}

// saveManagers saves the managers that a session named. After a long absence, this node finds its cluster through
// them.
func (m *membership) saveManagers(all []protocol.ManagerAddr) {
	if len(all) == 0 {
		return
	}
	m.mu.Lock()
	same := slices.Equal(m.state.Managers, all)
	m.mu.Unlock()
	if same {
		return
	}
	if err := m.updateState(func(s *statedir.State) { s.Managers = slices.Clone(all) }); err != nil {
		m.logger.Warn("cannot save the managers' addresses", "err", err,
			"todo", "check that the state directory has space and is writable")
	}
}

// saveEpoch saves that the cluster was recovered. From then on this node does not follow the former managers.
func (m *membership) saveEpoch(epoch uint64) error {
	return m.updateState(func(s *statedir.State) { s.Epoch = max(s.Epoch, epoch) })
}

// updateState changes state.json.
func (m *membership) updateState(change func(*statedir.State)) error {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.mu.Lock()
	change(m.state)
	next := *m.state
	m.mu.Unlock()
	return next.Save(m.node.cfg.StateDir)
}

func (m *membership) setErr(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.err = err
}

// endErr returns why run has returned.
func (m *membership) endErr() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

// awaitCluster waits until the first objects of a cluster are committed and this manager leads.
func (m *membership) awaitCluster(ctx context.Context) error {
	ctx, cancel := withTimeout(ctx, readyTimeout)
	defer cancel()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		lm := m.manager()
		if lm != nil && lm.store.Snapshot().Cluster() != nil && lm.manager.Dispatcher() != nil {
			return nil
		}
		select {
		case <-m.done:
			return m.endErr()
		case <-ctx.Done():
			return fmt.Errorf("this manager has not finished starting: %w", context.Cause(ctx))
		case <-poll.C:
		}
	}
}

// awaitReady waits until the leader has stored this node's first session, which describes the node. The agent begins
// that session also without its engine. If the time is over, the node keeps trying.
func (m *membership) awaitReady(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	select {
	case <-m.joined:
	case <-m.done:
	case <-ctx.Done():
	}
}

// awaitRoot waits until a new cluster has changed to the root of its external CA, because join tokens change with the
// root. This takes a moment. If it fails, the cluster works with its first root.
func (m *membership) awaitRoot(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		if lm := m.manager(); lm == nil || !lm.store.Snapshot().Cluster().RootRotationInProgress {
			return
		}
		select {
		case <-m.done:
			return
		case <-ctx.Done():
			m.logger.Warn("switch to external CA is slow",
				"effect", "the new cluster works, but its join tokens will change when the switch ends",
				"todo", "get join tokens only after 'miniswarm doctor' no longer reports a root CA rotation")
			return
		case <-poll.C:
		}
	}
}
