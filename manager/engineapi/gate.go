package engineapi

import (
	"context"
	"net/http"
	"path"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/access/mask"
	"github.com/miniswarm/miniswarm/internal/access/relay"
	"github.com/miniswarm/miniswarm/internal/access/routes"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
)

// grantPoll is how often an open connection checks whether its grant has been revoked.
const grantPoll = 200 * time.Millisecond

// gate is the entry point for the requests of deploy keys and read-only keys, whose permissions are stored as a grant.
// They come from the relay that sshd runs on this machine, or from another manager.
type gate struct{ *Server }

// serve turns the connection of a relay into one that has only the rights of a grant.
func (g gate) serve(w http.ResponseWriter, r *http.Request) error {
	c, err := g.forwarder.local.Control()
	if err != nil {
		return err
	}
	snap, err := readWithTimeout(r.Context(), c)
	if err != nil {
		return err
	}
	grant, err := grants.ForKey(snap, r.PathValue("name"), r.URL.Query().Get("key"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(caller.With(r.Context(), caller.Caller{Grant: grant}))
	var watcher sync.WaitGroup
	defer func() { cancel(); watcher.Wait() }()
	watcher.Go(func() {
		for pacing.WaitForBeat(ctx, grantPoll) && g.checkGrant(grant) == nil {
		}
		cancel()
	})
	next := apiversion.Strip(g.auditLog.Handler(g.authorize(g.socket, g.completeServiceResponses(g.socket))))
	return relay.Serve(ctx, w, g.engine.WithHeaders(g.recoverPanics(handler(
		func(w http.ResponseWriter, r *http.Request) error {
			r.Header.Del(headerForwarded)
			err := g.checkGrant(grant)
			if err == nil {
				next.ServeHTTP(w, r)
			}
			return err
		}))))
}

// checkGrant returns an error if the grant was revoked, or if this manager has had no leader for longer than
// electionTimeout, and so could have missed a revocation.
func (g gate) checkGrant(grant *cluster.Grant) error {
	c, err := g.forwarder.local.Control()
	if err != nil {
		return err
	}
	snap, age, known := c.Stale()
	if !known || age > electionTimeout {
		return errNoLeader
	}
	_, err = grants.WithID(snap, grant.ID)
	return err
}

// forwarded handles a request of a deploy key or read-only key that another manager has forwarded. The request carries
// only the grant's id: the leader looks up the permissions itself.
func (g gate) forwarded(w http.ResponseWriter, r *http.Request) error {
	c, err := g.forwarder.control(r)
	if err != nil {
		return err
	}
	if self, _, _ := c.Leader(); !self {
		return errMisdirected
	}
	snap, err := readWithTimeout(r.Context(), c)
	if mayRetry(err) {
		return errMisdirected
	} else if err != nil {
		return err
	}
	grant, err := grants.WithID(snap, r.PathValue("grant"))
	if err != nil {
		return err
	}
	ctx := caller.With(r.Context(), caller.Caller{Grant: grant})
	http.StripPrefix(grantPrefix(ctx), apiversion.Strip(g.authorize(g.swarm, g.swarm))).ServeHTTP(w, r.WithContext(ctx))
	return nil
}

// authorize lets a request go on to next only if its grant may call the route that mux chooses.
func (gate) authorize(mux *http.ServeMux, next http.Handler) http.Handler {
	return handler(func(w http.ResponseWriter, r *http.Request) error {
		_, pattern := mux.Handler(r)
		if err := routes.Check(caller.Of(r.Context()).Grant, pattern, r); err != nil {
			return err
		}
		if routes.Of(pattern) == routes.Read { // these responses also have data from outside the filtered snapshot
			mask.Responses(next).ServeHTTP(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
		return nil
	})
}

// grantPrefix returns what precedes the path of a request on its way to the leader: nothing for an administrator.
func grantPrefix(ctx context.Context) string {
	if g := caller.Of(ctx).Grant; g != nil {
		return path.Clean(api.AsGrant.Path(g.ID))
	}
	return ""
}
