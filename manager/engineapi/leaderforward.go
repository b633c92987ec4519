package engineapi

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/access/view"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
	"github.com/miniswarm/miniswarm/raftstore"
)

// endpoint is an endpoint that runs on the leader.
type endpoint func(c Manager, w http.ResponseWriter, r *http.Request) error

const (
	// managerTimeout is the time limit of requests to the managers. Docker's is 20 s, which slow disks exceed: a change
	// can wait for three syncs, and as many again after a conflict.
	managerTimeout = time.Minute
	// electionTimeout is how long a request waits for a leader, unless an election is under way. That usually takes 1
	// to 2 s.
	electionTimeout = 5 * time.Second
	// leaderPoll is how often a waiting request asks who leads.
	leaderPoll = 25 * time.Millisecond
)

// headerForwarded marks a request that another manager has forwarded, with that manager's node id. A marked request is
// not forwarded again: two managers that take each other for the leader would send it back and forth. A manager that
// does not lead rejects it with 421, and the first manager looks for the leader again.
const headerForwarded = "Miniswarm-Forwarded"

var (
	errNoLeader = apierror.NoLeader.Mark(httpapi.Unknownf(
		"The swarm does not have a leader. It's possible that too few managers are online. " +
			"Make sure more than half of the managers are online.",
	))
	// errMisdirected says that a request did not reach the leader and has changed nothing.
	errMisdirected = apierror.New(http.StatusMisdirectedRequest, "this manager is not the leader")
	// errLeaderChanged cancels a forwarded request because another manager leads now. The former leader may never
	// respond.
	errLeaderChanged = errors.New("another manager leads now")
	// errLeaderLost cancels a forwarded request because no manager has led for a while. This manager is probably cut
	// off.
	errLeaderLost = errors.New("there is no leader any more")
)

// forwarder brings requests to the leader.
type forwarder struct {
	local     Local
	elections Elections // may be nil
	engine    *localengine.Engine
	logger    *slog.Logger
	stale     staleConnections
	views     view.Cache
}

// onLeader returns a handler that runs an endpoint on the leader: here, or by forwarding the request.
func (f *forwarder) onLeader(e endpoint) http.Handler { return f.leaderHandler(e, managerTimeout) }

// onLeaderWithoutLimit is onLeader for endpoints without a time limit, such as streams.
func (f *forwarder) onLeaderWithoutLimit(e endpoint) http.Handler { return f.leaderHandler(e, 0) }

func (f *forwarder) leaderHandler(e endpoint, limit time.Duration) http.Handler {
	return handler(func(w http.ResponseWriter, r *http.Request) error {
		c, err := f.control(r)
		if err != nil {
			return err
		}
		if limit > 0 {
			ctx, cancel := context.WithTimeout(r.Context(), limit)
			defer cancel()
			r = r.WithContext(ctx)
		}
		if limit > 0 && wantsStale(r) {
			return e(withStaleReads(c, w), w, r)
		}
		body, err := httpapi.ReadBody(r)
		if err != nil {
			return err
		}
		began := time.Now()
		for {
			r.Body = io.NopCloser(bytes.NewReader(body))
			err := f.tryOnLeader(began, c, e, w, r)
			if !mayRetry(err) {
				return err
			}
			if r.Header.Get(headerForwarded) != "" {
				return errMisdirected
			}
			if !f.pause(r.Context(), began) { // another manager leads, or is about to be elected
				return errNoLeader
			}
			if c, err = f.control(r); err != nil { // a former manager does not hear of new leaders
				return err
			}
		}
	})
}

// control returns the manager for a request. If this machine is not a manager, a forwarded request is misdirected:
// the manager that sent it looks for the leader again.
func (f *forwarder) control(r *http.Request) (Manager, error) {
	c, err := f.managerFor(r)
	if err != nil && r.Header.Get(headerForwarded) != "" {
		return nil, errMisdirected
	}
	return c, err
}

// tryOnLeader runs the endpoint here or at the leader. After an error for which mayRetry is true, nothing has been
// changed or written.
func (f *forwarder) tryOnLeader(began time.Time, c Manager, e endpoint, w http.ResponseWriter, r *http.Request) error {
	self, id, addr, err := f.awaitLeader(began, c, r)
	switch {
	case err != nil:
		return err
	case self:
		c := leaderControl{admitControl{c, f.engine, r}, r.Header.Get(api.HeaderRelease)}
		if err := checkNamed(c, r); err != nil {
			return err
		}
		return e(c, w, r)
	}
	return f.forward(c, id, addr, w, r)
}

// leaderControl is the Manager of a leader, which may lose the other managers during a request.
type leaderControl struct {
	Manager
	// release is the id of the release for which the request writes, or "".
	release string
}

// Update commits nothing for a release (one deployment of a stack) once a newer release of that stack has begun.
func (c leaderControl) Update(ctx context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	if c.release != "" {
		fn = releases.Fenced(c.release, fn)
	}
	return c.Manager.Update(ctx, fn)
}

// Read waits for a majority of the managers. Without a leader it waits no longer than electionTimeout.
func (c leaderControl) Read(ctx context.Context) (*cluster.Snapshot, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(electionTimeout, func() {
		if self, _, addr := c.Leader(); !self && addr == "" {
			cancel(errNoLeader)
		}
	}).Stop()
	snap, err := c.Manager.Read(ctx)
	if err != nil && errors.Is(context.Cause(ctx), errNoLeader) {
		return nil, errNoLeader
	}
	return snap, err
}

// mayRetry reports whether a request failed only because it did not reach the leader, and has changed nothing.
func mayRetry(err error) bool {
	return errors.Is(err, errMisdirected) || errors.As(err, new(*raftstore.ErrNotLeader))
}

// awaitLeader waits through an election, so that clients notice a change of leader only as a short delay. It returns an
// error if this manager is demoted in the meantime.
func (f *forwarder) awaitLeader(began time.Time, c Manager, r *http.Request) (self bool, id, addr string, err error) {
	for {
		if self, id, addr := c.Leader(); self || addr != "" {
			if !self && r.Header.Get(headerForwarded) != "" {
				return false, "", "", errMisdirected
			}
			return self, id, addr, nil
		}
		if !f.pause(r.Context(), began) {
			return false, "", "", errNoLeader
		}
		if c, err = f.control(r); err != nil {
			return false, "", "", err
		}
	}
}

// pause waits until a request may look for the leader again. It returns false if the request has waited long enough.
func (f *forwarder) pause(ctx context.Context, began time.Time) bool {
	isWorthIt := time.Since(began) < electionTimeout || f.elections != nil && f.elections.Electing()
	return isWorthIt && retry.Sleep(ctx, leaderPoll)
}

// forward sends a request to the leader and passes the response on. A leader that is cut off may never respond: forward
// cancels the request when another manager leads.
func (f *forwarder) forward(c Manager, id, addr string, w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithCancelCause(r.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() { watchLeader(ctx, c, id, cancel) })
	defer func() { cancel(nil); watcher.Wait() }()

	transport := c.Forward(id)
	f.stale.dropBefore(r.Method, transport, time.Now())
	var failed error
	proxy := &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(&url.URL{Scheme: "https", Host: addr, Path: protocol.PathEngine + grantPrefix(ctx)})
			p.Out.URL.RawQuery = p.In.URL.RawQuery
			p.Out.Header.Set(headerForwarded, f.local.Info().NodeID)
			sendLogin(p.Out)
		},
		Transport:     transport,
		FlushInterval: -1,
		ErrorLog:      slog.NewLogLogger(f.logger.Handler(), slog.LevelDebug),
		ModifyResponse: func(resp *http.Response) error {
			if resp.StatusCode == http.StatusMisdirectedRequest {
				return errMisdirected
			}
			httpapi.CloseAfterResponse(resp.Header, resp.Request)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, out *http.Request, err error) {
			httpapi.CloseAfterResponse(w.Header(), out)
			failed = f.forwardError(ctx, r, addr, err)
		},
	}
	proxy.ServeHTTP(w, apiversion.Restore(r).WithContext(ctx))
	return failed
}

// watchLeader cancels a forwarded request when the manager with the node id no longer leads.
func watchLeader(ctx context.Context, c Manager, id string, cancel context.CancelCauseFunc) {
	tick := time.NewTicker(4 * leaderPoll)
	defer tick.Stop()
	lastLeader := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			switch self, leader, addr := c.Leader(); {
			case self || leader != "" && leader != id:
				cancel(errLeaderChanged)
				return
			case addr != "":
				lastLeader = now
			case now.Sub(lastLeader) > electionTimeout:
				cancel(errLeaderLost)
				return
			}
		}
	}
}

// forwardError returns the error for a request that the leader did not respond. The request is retried if it only
// reads, or has certainly not reached the leader.
func (f *forwarder) forwardError(ctx context.Context, r *http.Request, addr string, err error) error {
	const check = "check whether the request was carried out before you try again"
	var op *net.OpError
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case errors.Is(err, errMisdirected):
		return errMisdirected
	case r.Context().Err() != nil:
		return r.Context().Err()
	case reads, errors.As(err, &op) && op.Op == "dial":
		f.logger.Debug("leader did not answer", "addr", addr, "err", err)
		return errMisdirected
	case errors.Is(context.Cause(ctx), errLeaderLost):
		return apierror.Unavailable(
			"contact with the leader was lost before it answered: too few managers are online, " +
				"or this manager is cut off from them; " + check)
	case errors.Is(context.Cause(ctx), errLeaderChanged):
		return apierror.Unavailable("the leader changed before it answered; " + check)
	}
	return apierror.Unavailable("the leader at %s does not answer: %v; "+check, addr, err)
}
