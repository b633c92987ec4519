package manager

import (
	"net"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/stream/keepalive"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

// newHandler returns the handler of the cluster port (2377/tcp), on which other nodes reach this manager over TLS.
// Routes other than /ca/ are behind an [identity.Guard]: middleware that authorizes the caller by the role in its
// certificate.
func (m *Manager) newHandler() (http.Handler, error) {
	newGuard := func(removed, demoted func(nodeID string) bool) (*identity.Guard, error) {
		return identity.NewGuard(identity.GuardConfig{
			Store:   m.cfg.Credentials,
			Logger:  m.cfg.Logger,
			Removed: removed,
			Demoted: demoted,
		})
	}
	guard, err := newGuard(m.notMember, m.demoted)
	if err != nil {
		return nil, err
	}
	// A removed node may open a session, in which the dispatcher only tells it that it was removed. The node has to stop
	// its tasks, which run on other nodes by now.
	sessionGuard, err := newGuard(nil, nil)
	if err != nil {
		return nil, err
	}
	// The raft group itself decides who is a member. A replica that lags behind may not know yet that its leader is a
	// manager, and must accept the leader's messages to catch up.
	raftGuard, err := newGuard(m.removed, nil)
	if err != nil {
		return nil, err
	}
	ca, err := identity.NewHandler(identity.HandlerConfig{
		Issuer: &certIssuer{m: m},
		Guard:  guard,
		Now:    m.cfg.Now,
		Logger: m.cfg.Logger,
	})
	if err != nil {
		return nil, err
	}
	nodes, managers := []identity.Role{identity.Worker, identity.Manager}, []identity.Role{identity.Manager}
	mux := http.NewServeMux()
	handle := func(pattern string, g *identity.Guard, h http.Handler, roles []identity.Role) {
		mux.Handle(pattern, g.RequireRole(keepConnection(h), roles...))
	}
	mux.Handle(protocol.PathCA+"/", ca)
	handle("GET "+protocol.PathSession, sessionGuard, http.HandlerFunc(m.serveSession), nodes)
	handle("GET "+protocol.PathStreams+"/{id}", guard, http.HandlerFunc(m.serveStream), nodes)
	handle("GET "+keepalive.Path, guard, http.HandlerFunc(m.serveKeepalives), nodes)
	handle("POST "+protocol.PathAttach, guard, http.HandlerFunc(m.serveAttach), nodes)
	handle("POST "+protocol.PathMembers, raftGuard, http.HandlerFunc(m.serveRaftJoin), managers)
	handle(protocol.PathRaft+"/", raftGuard, requireOwnNodeID(allowLongBody(m.cfg.Store.Handler())), managers)
	if m.cfg.About != nil {
		for _, path := range []string{"/metrics", "/healthz", "/readyz"} {
			handle("GET "+path, guard, m.cfg.About, nodes)
		}
	}
	if m.cfg.EngineAPI != nil {
		engine := http.StripPrefix(protocol.PathEngine, m.cfg.EngineAPI)
		handle(protocol.PathEngine+"/", guard, allowLongBody(engine), managers)
	}
	if m.cfg.Images != nil {
		images := m.cfg.Images.Handler()
		handle(protocol.PathImages+"/", guard, images, managers)
		for _, path := range []string{protocol.PathBlobs, protocol.PathDamaged, protocol.PathNeeded} {
			handle(path, guard, images, nodes)
		}
	}
	return limitUnauthenticated(mux), nil
}

// bodyTimeout bounds how long a caller may take to send a request.
const bodyTimeout = 10 * time.Second

// limitUnauthenticated gives each caller one request and a bounded time to send it, because anybody may connect. The
// limit also holds after a refusal, when net/http waits for the rest of the body. It ends with the body.
func limitUnauthenticated(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		if r.ContentLength != 0 {
			// This fails only if the connection is closed.
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout))
		}
		next.ServeHTTP(w, r)
	})
}

// keepConnection lets a node that an [identity.Guard] has authorized send further requests on its connection.
func keepConnection(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Del("Connection")
		next.ServeHTTP(w, r)
	})
}

// allowLongBody lifts the time limit for the body of a manager's request, which may be a stream or a snapshot.
func allowLongBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
		next.ServeHTTP(w, r)
	})
}

// requireOwnNodeID refuses raft messages that name another node as their sender than the caller's certificate does.
func requireOwnNodeID(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, _ := identity.FromContext(r.Context())
		if node := r.Header.Get(raftstore.HeaderNode); node != "" && node != caller.NodeID {
			writeError(w, http.StatusForbidden, "your node ("+caller.NodeID+") has the raft data of a different node; "+
				"on your node (the machine with this log), run 'miniswarm leave --force' and join again")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// removed reports whether a node was removed from the cluster. It ignores the date of the entry, so that a clock
// that is ahead lets no node back in.
func (m *Manager) removed(nodeID string) bool {
	c := m.cfg.Store.Snapshot().Cluster()
	if c == nil {
		return false
	}
	_, ok := c.Removed[nodeID]
	return ok
}

// notMember reports whether a node is not part of the cluster: it was removed, or this manager leads, knows all nodes,
// and does not know this one. A certificate from a time with a longer --cert-expiry may live longer than the record of
// its node's removal.
func (m *Manager) notMember(nodeID string) bool {
	return m.removed(nodeID) || m.cfg.Store.Leadership().Leader && m.cfg.Store.Snapshot().Node(nodeID) == nil
}

// demoted reports whether a node is a worker, as far as this manager knows.
func (m *Manager) demoted(nodeID string) bool {
	n := m.cfg.Store.Snapshot().Node(nodeID)
	return n != nil && n.Role == identity.Worker
}

// redirect responds to a request that only the leader can serve.
func (m *Manager) redirect(w http.ResponseWriter) {
	_, _, addr := m.Leader()
	w.Header().Set(protocol.HeaderLeader, addr)
	if addr == "" {
		writeError(w, http.StatusServiceUnavailable, "the cluster has no leader at present; "+
			"it elects one when more than half of the managers run and reach each other")
		return
	}
	writeError(w, http.StatusMisdirectedRequest, "this manager is not the leader; the leader is at "+addr)
}

// checkUpgrade returns the dispatcher for a request that upgrades its connection, and the calling node. If this manager
// does not lead or the request is not an upgrade, it writes an error response and returns ok=false.
func (m *Manager) checkUpgrade(
	w http.ResponseWriter, r *http.Request,
) (d *dispatcher.Dispatcher, nodeID string, ok bool) {
	caller, _ := identity.FromContext(r.Context())
	if d = m.Dispatcher(); d == nil {
		m.redirect(w)
		return nil, "", false
	}
	if r.Header.Get("Upgrade") != protocol.UpgradeStream {
		w.Header().Set("Upgrade", protocol.UpgradeStream)
		writeError(w, http.StatusUpgradeRequired,
			r.URL.Path+" is for miniswarm's nodes and requires the HTTP header Upgrade: "+protocol.UpgradeStream)
		return nil, "", false
	}
	return d, caller.NodeID, true
}

// serveSession serves the session of an agent.
func (m *Manager) serveSession(w http.ResponseWriter, r *http.Request) {
	d, nodeID, ok := m.checkUpgrade(w, r)
	if !ok {
		return
	}
	remote, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		remote = r.RemoteAddr
	}
	if own, _, err := net.SplitHostPort(m.cfg.Addr); err == nil && nodeID == m.cfg.NodeID {
		remote = own // the agent on this machine may connect over loopback
	}
	d.ServeSession(w, r, nodeID, remote)
}

// serveStream serves a stream that the dispatcher has requested from an agent.
func (m *Manager) serveStream(w http.ResponseWriter, r *http.Request) {
	if d, nodeID, ok := m.checkUpgrade(w, r); ok {
		d.ServeStream(w, r, nodeID, r.PathValue("id"))
	}
}

// serveKeepalives receives the keepalives of a node whose daemon is stopping, until its next daemon has a session.
func (m *Manager) serveKeepalives(w http.ResponseWriter, r *http.Request) {
	caller, _ := identity.FromContext(r.Context())
	before := m.cfg.Store.Snapshot().Node(caller.NodeID)
	m.keepalives.Serve(r.Context(), w, caller.NodeID, func() bool {
		n := m.cfg.Store.Snapshot().Node(caller.NodeID)
		return before != nil && n != nil && n.Instance == before.Instance
	})
}

// writeError writes an error response in Docker's format.
func writeError(w http.ResponseWriter, status int, message string) {
	apierror.Write(w, &apierror.Error{Status: status, Message: message})
}
