package identity

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"
)

// maxExpired is how long after its expiry a worker's certificate can still be renewed. It is long enough for a machine
// that was put away. It limits what somebody can do with an old disk of a node that is still a member. Docker Swarm
// renews no expired certificates.
//
// Managers have no limit: if all managers were off for longer, the first one that renewed its own certificate would
// refuse the others forever. And whoever has a manager's disk has the root key anyway.
const maxExpired = 365 * 24 * time.Hour

// Guard is authorization middleware: it decides by certificate who may call a handler. A connection keeps the
// certificate that it was opened with, and a demoted manager may keep its certificate. So the guard also asks which
// nodes were removed or demoted.
type Guard struct {
	store   *Store
	removed func(nodeID string) bool
	demoted func(nodeID string) bool
	log     *slog.Logger
}

// GuardConfig configures a Guard.
type GuardConfig struct {
	// Store has this node's credentials, which name the cluster.
	Store *Store
	// Removed reports whether a node was removed from the cluster. It is called for every request, concurrently. nil
	// means that no node was removed.
	Removed func(nodeID string) bool
	// Demoted reports whether a node is a worker although it may have a valid certificate of a manager. It is called for
	// every request of a manager, concurrently. nil means that the role in the certificate counts.
	Demoted func(nodeID string) bool
	// Logger logs refusals at level Debug; nil means no logs.
	Logger *slog.Logger
}

// NewGuard returns a guard.
func NewGuard(cfg GuardConfig) (*Guard, error) {
	if cfg.Store == nil {
		return nil, errors.New("create the request guard: no credential store given" + hintBug)
	}
	if cfg.Removed == nil {
		cfg.Removed = func(string) bool { return false }
	}
	if cfg.Demoted == nil {
		cfg.Demoted = func(string) bool { return false }
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Guard{store: cfg.Store, removed: cfg.Removed, demoted: cfg.Demoted, log: cfg.Logger}, nil
}

// RequireRole returns a handler that calls next only for nodes of this cluster that were not removed and whose
// certificate has one of the roles. next finds the caller with [FromContext]. Other callers get status 403 and the
// reason as {"message": ...}.
func (g *Guard) RequireRole(next http.Handler, roles ...Role) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, err := g.identify(r)
		if err == nil && !slices.Contains(roles, id.Role) {
			err = forbidden("node %s is a %s; only %s may do this", id.NodeID, id.Role, plural(roles))
		}
		if err != nil {
			g.log.Debug("request refused", "path", r.URL.Path, "addr", r.RemoteAddr, "node", id.NodeID, "err", err)
			writeError(w, err)
			return
		}
		next.ServeHTTP(w, r.WithContext(NewContext(r.Context(), id)))
	})
}

// identify returns the node that sent r, or an error with status 403.
func (g *Guard) identify(r *http.Request) (Identity, error) { return g.identifyBy(r, FromTLS) }

// identifyRenewing is identify for renewals: a certificate may be expired or not valid yet. See [RenewProtocol].
func (g *Guard) identifyRenewing(r *http.Request) (Identity, error) {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 || len(r.TLS.VerifiedChains) > 0 {
		return g.identify(r)
	}
	return g.identifyBy(r, func(cs *tls.ConnectionState) (Identity, error) {
		own, err := g.store.required()
		if err != nil {
			return Identity{}, err
		}
		now, leaf := g.store.cfg.Now(), cs.PeerCertificates[0]
		at := periodOf(leaf).nearest(now)
		id, err := verifyChain(cs.PeerCertificates, own.Root, at, x509.ExtKeyUsageClientAuth)
		manager := id.Role == Manager && !g.demoted(id.NodeID)
		if err == nil && !manager && now.Sub(leaf.NotAfter) > maxExpired {
			err = fmt.Errorf("the certificate of node %s expired at %s, more than %d days ago, and can no longer be renewed: "+
				"on that node, leave the cluster and join again ('miniswarm leave --force')",
				id.NodeID, formatTime(leaf.NotAfter), maxExpired/(24*time.Hour))
		}
		return id, err
	})
}

// identifyBy returns the node that sent r if it may call this node. read returns the identity from the connection's
// certificate.
func (g *Guard) identifyBy(
	r *http.Request, read func(*tls.ConnectionState) (Identity, error),
) (Identity, error) {
	own := g.store.Current()
	if own == nil {
		return Identity{}, &StatusError{http.StatusServiceUnavailable, ErrNotJoined.Error()}
	}
	id, err := read(r.TLS)
	if errors.Is(err, errNoCertificate) {
		return Identity{}, forbidden("a node's certificate is required")
	}
	if err != nil {
		return Identity{}, forbidden("%s", err)
	}
	if id.ClusterID != own.Identity.ClusterID {
		return id, forbidden("node %s belongs to cluster %s, this is cluster %s",
			id.NodeID, id.ClusterID, own.Identity.ClusterID)
	}
	if g.removed(id.NodeID) {
		return id, ErrRemoved
	}
	if id.Role == Manager && g.demoted(id.NodeID) {
		id.Role = Worker
	}
	return id, nil
}

func forbidden(format string, args ...any) error {
	return &StatusError{http.StatusForbidden, "Permission denied: " + fmt.Sprintf(format, args...)}
}

// plural lists roles for a sentence: "workers and managers".
func plural(roles []Role) string {
	words := make([]string, len(roles))
	for i, r := range roles {
		words[i] = string(r) + "s"
	}
	if len(words) == 0 {
		return "nobody"
	}
	return strings.Join(words, " and ")
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	// An error means that the client has disconnected.
	_ = json.NewEncoder(w).Encode(body)
}
