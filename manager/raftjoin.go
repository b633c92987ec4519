package manager

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// serveRaftJoin adds the calling manager to the raft group. A repeated request with another address changes the
// member's address.
func (m *Manager) serveRaftJoin(w http.ResponseWriter, r *http.Request) {
	if self, _, _ := m.Leader(); !self {
		m.redirect(w)
		return
	}
	caller, _ := identity.FromContext(r.Context())
	var req protocol.JoinRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&req); err != nil {
		writeError(w, http.StatusBadRequest, "cannot read the join request: "+err.Error())
		return
	}
	member, err := m.joinRaft(r.Context(), caller.NodeID, req)
	if err != nil {
		status := http.StatusServiceUnavailable
		if refusal, ok := errors.AsType[*identity.StatusError](err); ok {
			status = refusal.Status
		}
		writeError(w, status, err.Error())
		return
	}
	response := protocol.JoinResponse{RaftID: member.RaftID, Members: m.cfg.Store.Members()}
	if c := m.cfg.Store.Snapshot().Cluster(); c != nil && req.Fresh {
		response.UnlockKey, response.LockVersion = c.UnlockKeys, c.Version.Index
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response)
}

// joinRaft makes a node a member of the raft group, if its spec says that it is a manager.
func (m *Manager) joinRaft(ctx context.Context, nodeID string, req protocol.JoinRequest) (protocol.Member, error) {
	refuse := func(status int, message string) (protocol.Member, error) {
		return protocol.Member{}, &identity.StatusError{Status: status, Message: message}
	}
	addr, err := netip.ParseAddrPort(req.Addr)
	if err != nil || addr.Port() == 0 || addr.Addr().IsUnspecified() {
		return refuse(http.StatusBadRequest,
			"invalid address "+strconv.Quote(req.Addr)+": "+
				"--advertise-addr must be an address that other managers can reach; "+
				"on the node that is to be a manager, restart 'miniswarm daemon' with that flag")
	}
	snap, err := m.cfg.Store.Read(ctx)
	if err != nil {
		return protocol.Member{}, err
	}
	switch n := snap.Node(nodeID); {
	case n == nil:
		return refuse(http.StatusNotFound, "your node ("+nodeID+") has been removed from the cluster; "+
			"to add it again, run 'miniswarm leave --force' on it, then 'miniswarm join'")
	case n.Spec.Role != swarm.NodeRoleManager:
		return refuse(http.StatusForbidden, "your node ("+nodeID+") was demoted in the meantime; "+
			"it will stop trying and continue as a worker automatically")
	}
	if err := snap.CheckManager(snap.Node(nodeID), req.FeatureLevel); err != nil {
		return refuse(http.StatusForbidden, err.Error())
	}
	if d := m.Dispatcher(); d != nil {
		if err := d.CheckDuplicate(nodeID, req.Instance); err != nil {
			return refuse(http.StatusConflict, err.Error())
		}
	}
	all := m.cfg.Store.Members()
	i := slices.IndexFunc(all, func(o protocol.Member) bool { return o.NodeID == nodeID })
	if req.Fresh && i >= 0 && !all[i].Learner {
		// A voter that has lost its log does not know how it voted. It must leave and join again with a new raft id.
		if err := m.cfg.Store.RemoveMember(ctx, all[i].RaftID); err != nil {
			return protocol.Member{}, fmt.Errorf("the node was a manager before and has lost its copy of the "+
				"cluster's data, so its old entry among the managers must be removed first, which failed: %w; "+
				"make sure that the other managers run and reach each other", err)
		}
	}
	member, err := m.cfg.Store.AddMember(ctx, protocol.Member{NodeID: nodeID, Addr: req.Addr})
	if err != nil {
		return member, err
	}
	patch := cluster.NodePatch{Role: swarm.NodeRoleManager, RaftID: member.RaftID, ManagerAddr: req.Addr}
	txn := &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.PatchNode(nodeID, patch)}}
	if _, err = m.cfg.Store.Propose(ctx, txn); err != nil {
		return member, fmt.Errorf("cannot save the node's manager role and address: %w", err)
	}
	if i < 0 || all[i].RaftID != member.RaftID {
		m.cfg.Logger.Info("manager joined", "node", nodeID, "addr", req.Addr)
	} else if all[i].Addr != req.Addr {
		m.cfg.Logger.Info("manager address changed", "node", nodeID, "addr", req.Addr, "former", all[i].Addr)
	}
	return member, nil
}
