package agent

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/https/requestlog"
	"github.com/miniswarm/miniswarm/internal/image/hiddenfiles"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stream/leaderconn"
	"github.com/miniswarm/miniswarm/internal/stream/portforward"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

const (
	// maxStreams limits the number of open streams to the leader. A command in a container needs one while it runs, and
	// a second one for short requests.
	maxStreams = 512
	// streamRequestLimit is how long an open stream waits for the leader's request.
	streamRequestLimit = 10 * time.Second
)

// leaderStreams are the streams that the leader has asked for (see [protocol.StreamRequest]). The agent opens each
// stream, because managers cannot connect to nodes. The leader then sends HTTP requests through it.
type leaderStreams struct {
	wg             sync.WaitGroup
	slots          chan struct{}
	outlastSession bool
}

func newLeaderStreams() *leaderStreams { return &leaderStreams{slots: make(chan struct{}, maxStreams)} }

// wait waits until all streams have ended. Their context must have ended.
func (s *leaderStreams) wait() { s.wg.Wait() }

// resumableStreams end when their leader has been silent for as long as makes a node Down, or when another one leads.
// They do not end with their session, which is replaced during a gap in the network. One session at a time uses them.
type resumableStreams struct {
	*leaderStreams
	leader string
	ctx    context.Context // of the streams
	end    context.CancelFunc
	expiry *time.Timer // nil until the first session has ended
}

// resume begins a session. The streams end with ctx at the latest.
func (s *resumableStreams) resume(ctx context.Context, leader string) {
	if s.expiry != nil {
		if isInTime := s.expiry.Stop(); isInTime && leader == s.leader {
			return
		}
		s.end()
		s.wait()
	}
	s.leader = leader
	s.ctx, s.end = context.WithCancel(ctx)
}

// expireAt ends the streams unless the next session begins before a time.
func (s *resumableStreams) expireAt(at time.Time) { s.expiry = time.AfterFunc(time.Until(at), s.end) }

// open opens a stream and serves requests on it until ctx ends. It does not wait for that.
func (s *leaderStreams) open(ctx context.Context, a *Agent, leader, id string) {
	select {
	case s.slots <- struct{}{}:
	default: // the leader's request times out
		a.log.Warn("too many concurrent requests from leader", "limit", maxStreams,
			"todo", "if a command such as 'miniswarm service exec' timed out, repeat it when fewer are running")
		return
	}
	s.wg.Go(func() {
		defer func() { <-s.slots }()
		conn, err := openStream(ctx, &a.cfg, leader, id)
		if err != nil {
			a.log.Info("cannot answer the leader's request", "err", plainText(err),
				"todo", "if a command such as 'miniswarm service exec' failed, repeat it")
			return
		}
		if s.outlastSession {
			conn = &lastingConn{Conn: conn, awaitSession: func() { a.awaitSession(ctx) }}
		}
		// The stream ends with ctx. A TCP user timeout would also end it when its reader pauses.
		unblock := context.AfterFunc(ctx, func() { _ = conn.Close() })
		defer unblock()
		serveConn(ctx, conn, a.streamHandler(), a.log)
	})
}

// lastingConn is a stream that outlasts its session. Its output ends only during a session, because the client then
// asks this node whether the container has exited or the stream broke.
type lastingConn struct {
	net.Conn
	awaitSession func()
}

// CloseWrite closes the sending side of the connection.
func (c *lastingConn) CloseWrite() error {
	c.awaitSession()
	return upgrade.CloseWrite(c.Conn)
}

// awaitSession waits until the leader is heard again, or ctx ends.
func (a *Agent) awaitSession(ctx context.Context) {
	for since := time.Now(); ; {
		a.mu.Lock()
		s := a.session
		a.mu.Unlock()
		if s != nil {
			if s.lastHeard().After(since) {
				return
			}
			s.heartbeatDue.Send() // the leader may have ended the session while this machine was frozen
		}
		if !retry.Sleep(ctx, minReconnect) {
			return
		}
	}
}

func openStream(ctx context.Context, cfg *Config, leader, id string) (net.Conn, error) {
	if cfg.LocalStream != nil {
		if conn := cfg.LocalStream(id); conn != nil {
			return conn, nil
		}
	}
	return leaderconn.Open(ctx, cfg.Dial, leader, protocol.PathStreams+"/"+url.PathEscape(id))
}

// streamHandler serves the leader's requests: for containers of tasks, and for the node itself.
func (a *Agent) streamHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST "+tasklog.Path, tasklog.Source(a.readLog))
	if a.cfg.About != nil {
		mux.Handle(protocol.PathNode+"/", http.StripPrefix(protocol.PathNode, a.cfg.About))
	}
	mux.Handle("GET "+volumereport.Path, a.inventory)
	if a.copies != nil {
		mux.Handle("POST "+volumecopy.Path, a.copies)
	}
	if a.worker.compose != nil {
		a.worker.compose.AddRoutes(mux)
	}
	mux.HandleFunc("GET /node-networks", a.serveNodeNetworks)
	mux.HandleFunc("GET /image", a.serveImageQuery)
	mux.Handle("POST "+hiddenfiles.Path, hiddenfiles.Handler(a.cfg.VolumeList))
	mux.Handle("POST /image-volumes", serveImageVolumes(a.cfg.VolumeCopies))
	mux.Handle("POST "+volumecopy.PathPull, serveImagePull(a.worker.runtime))
	mux.HandleFunc("POST /planned-paths", servePathQuery(a.checkPlannedPaths))
	mux.HandleFunc("POST /planned-volumes", servePathQuery(a.checkPlannedVolumes))
	mux.HandleFunc("POST /missing-paths", servePathQuery(a.missingPaths))
	mux.HandleFunc("POST /path-facts", servePathQuery(a.pathFacts))
	mux.Handle("POST /edit-checks", serveEditChecks(a.project))
	mux.HandleFunc("POST /service-warnings/{id}", a.serveServiceWarnings)
	mux.Handle("POST "+protocol.PathProbe+"{task}", serveProbe(a.worker.runnerOf))
	mux.Handle("GET "+protocol.PathReadiness+"{task}", serveExposed(a.worker.runnerOf))
	if a.cfg.Proxy != nil {
		mux.HandleFunc("POST "+requestlog.Path, a.cfg.Proxy.ServeLog)
		mux.HandleFunc("POST "+domain.ProbePath, a.cfg.Proxy.ServeProbe)
	}
	mux.Handle(portforward.Pattern, a.forwards)
	if a.cfg.InspectExec != nil {
		mux.Handle(execSignalPattern, execSignaler{container: a.containerOf, inspect: a.cfg.InspectExec})
	}
	mux.Handle("/", &engineAccess{
		engine: a.cfg.Engine, container: a.containerOf, allowed: a.node.allowed, nodeName: a.nodeName,
		beforeCopy: a.restoreMountSources, oneOff: a.worker.isOneOff,
	})
	return mux
}

// serveConn serves HTTP requests on one connection. It closes the connection, and returns after the last response.
func serveConn(ctx context.Context, conn net.Conn, h http.Handler, log *slog.Logger) {
	l := &connListener{conn: make(chan net.Conn, 1), closed: make(chan struct{}), addr: conn.LocalAddr()}
	l.conn <- &notifyingConn{Conn: conn, closed: sync.OnceFunc(func() { close(l.closed) })}
	var serving sync.RWMutex // HTTP/2 may start a handler at any time, which a WaitGroup does not allow
	server := &http.Server{
		ReadHeaderTimeout: streamRequestLimit,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if serving.TryRLock() {
				defer serving.RUnlock()
				h.ServeHTTP(w, r)
			}
		}),
	}
	tasklog.Configure(server)
	_ = server.Serve(l) // returns when the connection is closed
	serving.Lock()      // waits for the handlers, and keeps later ones out
}

// connListener is a listener with a single connection. Accept fails when that connection is closed.
type connListener struct {
	conn   chan net.Conn
	closed chan struct{}
	addr   net.Addr
}

func (l *connListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conn:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *connListener) Close() error   { return nil }
func (l *connListener) Addr() net.Addr { return l.addr }

// notifyingConn tells its listener when it is closed.
type notifyingConn struct {
	net.Conn
	closed func()
}

func (c *notifyingConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

// CloseWrite closes the sending side of the connection.
func (c *notifyingConn) CloseWrite() error { return upgrade.CloseWrite(c.Conn) }
