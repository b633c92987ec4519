package engineapi

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"runtime/debug"

	"github.com/miniswarm/miniswarm/internal/access/audit"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/stack/siteprobe"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/eventstream"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

// Config holds the dependencies and settings of a Server.
type Config struct {
	Local Local
	// Engine is the address of the local Docker Engine, in the form of DOCKER_HOST: unix:///path or tcp://host:port.
	Engine string
	// Socket is the path at which [Server.Socket] is served.
	Socket  string
	Logger  *slog.Logger
	Version string
	// About handles GET /metrics, /healthz, /readyz, /doctor and, on the leader, /doctor/cluster. Without it these
	// paths do not exist.
	About http.Handler
	// ResolvConfDir is where the resolv.conf files of containers outlast a reboot. Without it they get the engine's.
	ResolvConfDir string
	// Elections makes requests wait longer for a leader that is being elected. It may be nil.
	Elections Elections
}

// Elections reports whether a majority of the managers has recently begun an election.
type Elections interface{ Electing() bool }

// Server handles requests of the Engine API. Its handlers may be used concurrently.
type Server struct {
	cfg Config

	socket *http.ServeMux // the routes of the node's unix socket
	swarm  *http.ServeMux // the routes that other managers may forward to this one

	engine    *localengine.Engine // this node's Docker Engine
	forwarder *forwarder          // runs endpoints on the leader
	images    *imagecheck.Checker
	events    *eventstream.Hub
	auditLog  *audit.Log

	// The remaining fields are the in-memory state of endpoints that run on the leader. Every manager, not only the
	// leader, maintains nodeVersions from the cluster's events (run.go).
	simulations  simulationLimiter
	explainIndex explainIndex
	nodeVersions *nodeVersions
	siteProbes   *siteprobe.Log
}

// NewServer returns a Server. It does not connect to anything yet.
func NewServer(cfg Config) (*Server, error) {
	if cfg.Local == nil || cfg.Logger == nil {
		return nil, errors.New("engineapi.Config needs Local and Logger; this is a bug in miniswarm, please report it")
	}
	e, err := localengine.New(cfg.Engine, cfg.Logger)
	if err != nil {
		return nil, err
	}
	s := &Server{
		cfg:          cfg,
		engine:       e,
		events:       eventstream.NewHub(e),
		images:       imagecheck.New(e, cfg.Logger),
		swarm:        http.NewServeMux(),
		socket:       http.NewServeMux(),
		simulations:  make(simulationLimiter, 1),
		siteProbes:   &siteprobe.Log{},
		nodeVersions: &nodeVersions{alike: map[string]versionRange{}},
	}
	s.forwarder = &forwarder{local: cfg.Local, elections: cfg.Elections, engine: e, logger: cfg.Logger}
	s.auditLog = newAuditLog(s.forwarder)
	s.addRoutes()
	return s, nil
}

// Socket returns the handler of the node's unix socket. It strips the API version from a request's path, waits until
// the daemon has started, records the request in the audit log, and routes it (routes.go).
func (s *Server) Socket() http.Handler {
	routes := apiversion.Strip(s.awaitStartup(s.auditLog.Handler(s.completeServiceResponses(s.socket))))
	return s.engine.WithHeaders(s.recoverPanics(routes))
}

// Cluster returns the handler for requests that other managers forward to this one, because it leads.
func (s *Server) Cluster() http.Handler {
	return s.recoverPanics(withForwardedLogin(apiversion.Strip(s.swarm)))
}

// handler is an endpoint that returns its error instead of writing it.
type handler func(w http.ResponseWriter, r *http.Request) error

// ServeHTTP implements http.Handler.
func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h(w, r); err != nil {
		httpapi.WriteError(w, withReason(err))
	}
}

// withReason adds an API error code to sentinel errors, which are compared by identity and so cannot carry one.
func withReason(err error) error {
	switch dockerErr := httpapi.InDockersWords(err); {
	case apierror.Of(err).Code != "": // it already has a more specific code
	case errors.Is(err, raftstore.ErrLeadershipLost):
		return apierror.OutcomeUnknown.Mark(dockerErr)
	case errors.Is(err, raftstore.ErrStopped):
		return apierror.ManagerStopped.Mark(dockerErr)
	case errors.Is(err, identity.ErrRemoved):
		return apierror.NodeRemoved.Mark(dockerErr)
	case errors.Is(err, identity.ErrInvalidToken):
		return apierror.WrongJoinToken.Mark(dockerErr)
	}
	return err
}

// reply writes v as a JSON response. It always returns nil, so that an endpoint can return its result.
func reply(w http.ResponseWriter, status int, v any) error {
	httpapi.WriteJSON(w, status, v)
	return nil
}

// recoverPanics logs the panic of an endpoint and responds with status 500. Without it the connection would break, as
// if the daemon had died. http.ErrAbortHandler is not recovered: the server uses it to break a connection on purpose.
func (s *Server) recoverPanics(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			switch v := recover(); v {
			case nil:
			case http.ErrAbortHandler:
				panic(v)
			default:
				s.cfg.Logger.Error("request handler panicked",
					"method", r.Method, "path", r.URL.Path, "panic", v, "stack", string(debug.Stack()),
					"todo", "the daemon keeps running; report this bug with the stack")
				host, _ := os.Hostname() // the request may have been forwarded from another machine
				httpapi.WriteError(w, apierror.New(http.StatusInternalServerError,
					"%s %s: internal error in miniswarm: %v; if you asked for a change, check whether it was made; "+
						"report this bug with the log of %s ('journalctl -u miniswarm' or /var/log/miniswarm.log)",
					r.Method, r.URL.Path, v, cmp.Or(host, "the node that answered")))
			}
		}()
		next.ServeHTTP(w, r)
	})
}
