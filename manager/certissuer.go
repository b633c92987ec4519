package manager

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// certIssuer implements [identity.Issuer]. On the leader it authorises requests, records new nodes and signs
// certificates; on a follower it forwards requests to the leader. An [identity.Grant] is the node id and role that a
// request is entitled to.
type certIssuer struct{ m *Manager }

// RootPEM implements identity.Issuer.
func (i *certIssuer) RootPEM() []byte {
	if c := i.m.cfg.Store.Snapshot().Cluster(); c != nil {
		return c.RootCA
	}
	if own := i.m.cfg.Credentials.Current(); own != nil {
		return own.Root.PEM()
	}
	return nil
}

func unavailable(message string) error {
	return &identity.StatusError{Status: http.StatusServiceUnavailable, Message: message}
}

// Issue implements identity.Issuer.
func (i *certIssuer) Issue(
	ctx context.Context, req identity.IssueRequest, peer *identity.Identity, addr string,
) (identity.IssueResponse, error) {
	self, leaderID, leaderAddr := i.m.Leader()
	if !self {
		if leaderAddr == "" {
			text := "the cluster has no leader at present"
			if peer == nil { // a node that renews its certificate retries, and logs advice of its own
				text += "; try again, and if this persists, run 'miniswarm doctor' on a manager"
			}
			return identity.IssueResponse{}, unavailable(text)
		}
		return i.m.client.ForwardIssue(ctx, leaderAddr, leaderID, i.m.cfg.Credentials, req, peer, addr)
	}
	snap, err := i.m.cfg.Store.Read(ctx)
	if err != nil {
		return identity.IssueResponse{}, err
	}
	c := snap.Cluster()
	if c == nil {
		return identity.IssueResponse{}, unavailable("the cluster is being created; try again")
	}
	grant, err := identity.Authorise(c.JoinTokens, req, peer)
	if err != nil {
		return identity.IssueResponse{}, err
	}
	if snap.Node(grant.NodeID) != nil || grant.Renewal {
		return i.renew(ctx, c, grant, req)
	}
	// Sign before the node is recorded: an external CA may be unreachable, and a failed join must not leave a node behind.
	cert, err := i.sign(ctx, c, grant, grant.Role, req)
	if err != nil {
		return identity.IssueResponse{}, err
	}
	switch role, err := i.recordNode(ctx, c, grant, req.Availability, addr); {
	case err != nil:
		return identity.IssueResponse{}, err
	case role != grant.Role:
		return i.renew(ctx, c, grant, req)
	}
	return cert, nil
}

// renew issues a certificate for a node that is in the store, with the node's current role.
func (i *certIssuer) renew(
	ctx context.Context, c *cluster.Cluster, g identity.Grant, req identity.IssueRequest,
) (identity.IssueResponse, error) {
	role, err := i.recordNode(ctx, c, g, "", "")
	if err != nil {
		return identity.IssueResponse{}, err
	}
	return i.sign(ctx, c, g, role, req)
}

func (i *certIssuer) sign(
	ctx context.Context, c *cluster.Cluster, g identity.Grant, role identity.Role, req identity.IssueRequest,
) (identity.IssueResponse, error) {
	id := identity.Identity{NodeID: g.NodeID, ClusterID: c.ID, Role: role}
	cert, err := i.m.authority.Sign(ctx, c, []byte(req.CSR), id, req.Current)
	if err != nil {
		return identity.IssueResponse{}, err
	}
	return identity.IssueResponse{Certificate: string(cert), NodeID: g.NodeID, Role: role, LeaderAddr: i.m.cfg.Addr}, nil
}

// recordNode creates the node in the store if it is new. It returns the role for the node's certificate. The
// certificate of a new node must be signed by a root of c.
func (i *certIssuer) recordNode(
	ctx context.Context, c *cluster.Cluster, g identity.Grant, avail swarm.NodeAvailability, addr string,
) (identity.Role, error) {
	role := g.Role
	_, err := i.m.cfg.Store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		if n := snap.Node(g.NodeID); n != nil {
			role = n.Role
			return &cluster.Txn{}, nil
		}
		if g.Renewal || i.m.removed(g.NodeID) {
			return nil, identity.ErrRemoved
		}
		// A rotation of the root CA waits for all recorded nodes. A rotation that has just ended did not wait for this
		// one.
		if now := snap.Cluster(); now == nil || !bytes.Equal(now.RootCA, c.RootCA) {
			return nil, unavailable("the cluster's root CA has just been rotated; try again")
		}
		created := cluster.CreateOf(newNode(g.NodeID, role, avail, addr))
		return &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{created}}, nil
	})
	if refusal, ok := errors.AsType[*identity.StatusError](err); ok {
		return "", refusal // without a prefix: the node recognises identity.ErrRemoved by its text
	}
	if err != nil && !g.Renewal {
		return "", fmt.Errorf("cannot register node %s in the cluster: %w; to join again, run the same command; "+
			"a failed join may leave an unused entry in 'miniswarm node ls' on a manager, which you can remove later",
			g.NodeID, err)
	}
	if err != nil {
		return "", fmt.Errorf("cannot look up the role of node %s: %w", g.NodeID, err)
	}
	return role, nil
}

// newNode returns the object of a node that has a certificate but no session yet.
func newNode(id string, role identity.Role, avail swarm.NodeAvailability, addr string) *cluster.Node {
	avail = cmp.Or(avail, swarm.NodeAvailabilityActive)
	n := &cluster.Node{Role: role}
	n.ID = id
	n.Spec.Role, n.Spec.Availability = role, avail
	n.Spec.Labels = map[string]string{}
	n.Status = swarm.NodeStatus{State: swarm.NodeStateUnknown, Addr: addr}
	return n
}

// RenewHere signs a certificate for this manager, which must be the leader.
func (m *Manager) RenewHere(ctx context.Context, csrPEM []byte) (identity.IssueResponse, error) {
	own := m.cfg.Credentials.Current()
	if own == nil {
		err := fmt.Errorf("renew certificate of manager %s: %w", m.cfg.NodeID, identity.ErrNotJoined)
		return identity.IssueResponse{}, err
	}
	req := identity.IssueRequest{CSR: string(csrPEM), NodeID: m.cfg.NodeID, Current: own.Period()}
	return (&certIssuer{m: m}).Issue(ctx, req, &own.Identity, m.cfg.Addr)
}

// RenewAlone signs a certificate for this manager without the other managers. It is for a manager whose certificate
// is expired or not valid yet, and that gets no new one from a leader; see [identity.Authority.SignOwn].
//
// The store of this manager must list it as a manager. The store may be out of date; then the other managers refuse
// this manager as soon as they are reached.
func (m *Manager) RenewAlone(csrPEM []byte) (identity.IssueResponse, error) {
	refuse := func(reason string) (identity.IssueResponse, error) {
		return identity.IssueResponse{}, errors.New(
			"this node must reach another manager to renew its certificate, because " + reason)
	}
	const notManager = "its own data does not list it as a manager"
	own := m.cfg.Credentials.Current()
	snap := m.cfg.Store.Snapshot()
	c := snap.Cluster()
	if own == nil || c == nil || c.ID != own.Identity.ClusterID {
		return refuse("it has no copy of the cluster's data yet")
	}
	n := snap.Node(m.cfg.NodeID)
	if n == nil || n.Role != swarm.NodeRoleManager || own.Identity.Role != identity.Manager {
		return refuse(notManager)
	}
	isSelf := func(mem protocol.Member) bool { return mem.NodeID == m.cfg.NodeID }
	if !slices.ContainsFunc(m.cfg.Store.Members(), isSelf) {
		return refuse(notManager)
	}
	cert, err := m.authority.SignOwn(c, csrPEM, own)
	if err != nil {
		return identity.IssueResponse{}, err
	}
	m.cfg.Logger.Warn("manager renewed its own certificate", "node", m.cfg.NodeID,
		"todo", "nothing if this manager was off for a long time; otherwise check its clock")
	return identity.IssueResponse{Certificate: string(cert), NodeID: m.cfg.NodeID, Role: identity.Manager}, nil
}

// ConfigureCA returns cluster c with another CAConfig; see [identity.Authority.Configure].
func (m *Manager) ConfigureCA(
	ctx context.Context, c *cluster.Cluster, want swarm.CAConfig,
) (*cluster.Cluster, error) {
	return m.authority.Configure(ctx, c, want)
}

// ProbeExternalCAs checks whether the external CAs of the cluster respond; see [identity.Authority.ProbeExternal].
func (m *Manager) ProbeExternalCAs(ctx context.Context) []identity.Probe {
	c := m.cfg.Store.Snapshot().Cluster()
	if c == nil {
		return nil
	}
	return m.authority.ProbeExternal(ctx, c)
}
