package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/hostaddr"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/node/role"
)

// machine implements role.Machine: package role decides when the manager on this machine starts and stops after a
// promotion or demotion, and these methods carry out its steps. The replica is this manager's copy of the Raft store.
// The data keys encrypt it, and with autolock are themselves sealed (encrypted) with the unlock key.
type machine struct{ *membership }

func newSupervisor(m *membership) *role.Supervisor[*localManager] {
	return role.New(role.Config[*localManager]{
		Machine: machine{m},
		NodeID:  m.nodeID,
		Addr:    m.state.AdvertiseAddr,
		Logger:  m.logger,
	})
}

// manager returns the manager on this machine, nil if there is none.
func (m *membership) manager() *localManager { return m.roles.Parts() }

// onNode handles this node's object, which the leader sends in every session. It contains the role that the node
// should have.
func (m *membership) onNode(n *cluster.Node) {
	m.joinedOnce.Do(func() { close(m.joined) })
	m.onSession()
	if n.Role == identity.Worker {
		m.forgetDemotion()
	}
	m.roles.Learn(n.Role)
}

// Role returns the role in this node's certificate. The managers issue it according to the cluster's state.
func (m machine) Role() identity.Role {
	if c := m.node.credentials.Current(); c != nil {
		return c.Identity.Role
	}
	return identity.Worker
}

func (m machine) RenewNow() { m.renewer.RenewNow() }

// Join asks to become a member of the raft group, and sets the log of an earlier member aside. It fails if this machine
// cannot serve the cluster port.
func (m machine) Join(ctx context.Context) (*protocol.JoinResponse, error) {
	if err := hostaddr.ProbePort(m.state.ListenAddr, m.node.listenSetting()); err != nil {
		return nil, m.node.explainListen(ctx, m.state.ListenAddr, err)
	}
	response, err := m.node.joinRaft(ctx, m.otherManagers, m.joinRequest(true))
	if err != nil {
		return nil, fmt.Errorf("cannot join the other managers: %w", err)
	}
	if err := m.keepReplacedLog(response.RaftID); err != nil {
		return nil, err
	}
	return response, nil
}

// Forget deletes the replica on disk, if there is one.
func (m machine) Forget() error { return m.deleteReplica() }

// Note seals the data keys with the cluster's unlock key, and then saves the raft id.
func (m machine) Note(response *protocol.JoinResponse) error {
	m.lostLog.Store(false)
	if _, err := m.node.keys.Follow(response.UnlockKey, response.LockVersion); err != nil {
		return err
	}
	return m.updateState(func(s *statedir.State) { s.RaftID, s.Managed = response.RaftID, nil })
}

func (m machine) Open(response *protocol.JoinResponse) (*localManager, error) {
	return m.openManager(response.RaftID, nil, response.Members)
}

// Removed is called after the Raft group has removed this manager. It keeps what is needed to tell a demotion from a
// recovery that has left this manager out (findrecovery.go).
func (m machine) Removed(lm *localManager) {
	search := lm.recoverySearch(true)
	search.removed = true
	if _, hasData := lm.store.Epoch(); hasData && m.isLeftOut(search) {
		if err := m.keepManager(); err != nil {
			m.logger.Warn("cannot keep this former manager's data", "err", err,
				"todo", "check that the state directory has space and is writable")
		}
	}
	m.saveRemovalEpoch(lm)
	m.removed.Store(search)
}

// Retire deletes what only a manager needs: the replica, the images and the data keys. A worker's certificate does
// without the keys.
func (m machine) Retire() error {
	m.lostLog.Store(false)
	m.mu.Lock()
	wasManager := m.state.RaftID != 0
	m.mu.Unlock()
	if m.agent.Status().Leader != "" {
		m.forgetDemotion()
	}
	if wasManager {
		if err := m.updateState(func(s *statedir.State) { s.RaftID = 0 }); err != nil {
			return err
		}
	}
	deleteImages(m.node.cfg.StateDir, m.logger)
	if err := errors.Join(m.deleteReplica(), m.node.keys.Delete()); err != nil || m.Role() != identity.Manager {
		return err
	}
	// The node was promoted meanwhile, and the certificate's key was sealed with a data key that is deleted now.
	return m.node.credentials.Reseal()
}

// joinRequest asks for membership at this node's address. fresh says that the node has no replica.
func (m *membership) joinRequest(fresh bool) protocol.JoinRequest {
	return newJoinRequest(m.state.AdvertiseAddr, m.node.instance, fresh)
}
