package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/manager/engineapi"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/node/metrics"
)

var (
	// errStopping refuses to start a membership after the context of Run has ended.
	errStopping = errors.New("the daemon is stopping; run 'miniswarm start' to start it again")
	// errNotCleanedUp marks the failure of a removed node that still has containers or networks of the cluster.
	errNotCleanedUp = errors.New("not all of the cluster's containers and networks could be removed here")
)

// Config configures a Node.
type Config struct {
	// StateDir holds everything that the node keeps on disk.
	StateDir string
	// RunDir holds what must not reach a disk: the secrets and configs of containers. The engine must see RunDir, and
	// what is mounted in it, under the same path.
	RunDir string
	// Socket is the path of the unix socket on which the Engine API is served.
	Socket string
	// SocketGroup is the name or id of the group that may use the socket; "" means the group of the process.
	SocketGroup string
	// Engine is the local Docker Engine, as a DOCKER_HOST value.
	Engine string
	// ListenAddr, AdvertiseAddr and DataPathAddr are the defaults for init and join.
	ListenAddr, AdvertiseAddr, DataPathAddr string
	// ManagerAddrs are addresses (host or host:port) where managers may be, besides those that the node remembers. They
	// lead back to a cluster whose addresses have all changed.
	ManagerAddrs []string
	// DataPlane is false if the node must not touch this machine's kernel. The control plane and containers work then;
	// published ports and overlay networks do not.
	DataPlane bool
	// Version is reported to managers and by /version.
	Version string
	Logger  *slog.Logger
	// Now is the clock for certificates, time.Now if nil.
	Now func() time.Time
}

func (c *Config) addressFlags() statedir.Flags {
	return statedir.Flags{Listen: c.ListenAddr, Advertise: c.AdvertiseAddr, Data: c.DataPathAddr}
}

// Node is the daemon of one machine. It always serves the API socket. While the machine is in a cluster, it also runs a
// membership: the agent, the data plane and, on a manager, the Raft store and the manager. A membership can stop and
// restart without the daemon. New creates a Node, Run runs it.
type Node struct {
	cfg         Config
	keys        *datakeys.Store
	credentials *identity.Store
	ids         cluster.IDs
	api         *engineapi.Server
	holders     socketHolders
	// instance distinguishes this run of the daemon from all others, also on copies of this machine.
	instance string
	metrics  *metrics.Metrics
	pages    http.Handler // health, metrics and doctor: see statusPages
	// dialSurvivor connects to the former managers during a recovery, to find those that still run.
	dialSurvivor func(ctx context.Context, network, addr string) (net.Conn, error)

	changing sync.Mutex     // held while init, join, leave, unlock or recover change the membership
	failing  pacing.Failure // of the membership
	retry    chan struct{}  // of capacity 1; filled when the membership has failed and a restart may help
	// readingBackup is held while a recovery stages the images of a backup, and taken before changing.
	readingBackup sync.Mutex

	mu         sync.Mutex
	root       context.Context      // guarded by mu; the context of Run, parent of every membership
	membership *membership          // guarded by mu; nil while the machine is part of no cluster
	local      swarm.LocalNodeState // guarded by mu
	failed     error                // guarded by mu; why local is error
	// becomingManager is set while init, or join as a manager, is in progress.
	becomingManager bool // guarded by mu
	// addrsBefore are the machine's addresses when it last had the advertised one: see hostaddr.Replacement.
	addrsBefore []netip.Addr // guarded by mu
}

// New returns a node that is idle until Run. It creates the state directory.
func New(cfg Config) (*Node, error) {
	if cfg.Logger == nil {
		return nil, errors.New("the daemon cannot start: it has no logger; " +
			"this is a bug in miniswarm, please report it")
	}
	for _, s := range []struct{ flag, value string }{
		{"--state-dir", cfg.StateDir}, {"--run-dir", cfg.RunDir}, {"--socket", cfg.Socket}, {"--engine", cfg.Engine},
	} {
		if s.value == "" {
			return nil, fmt.Errorf("the daemon cannot start: %s must not be empty; "+
				"see 'miniswarm daemon --help'", s.flag)
		}
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	for _, a := range cfg.ManagerAddrs {
		if _, err := identity.ParseAddr(a); err != nil {
			return nil, fmt.Errorf("--manager-addr (MINISWARM_MANAGER_ADDR in /etc/default/miniswarm): %w", err)
		}
	}
	if err := safefile.MkdirAll(cfg.StateDir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create the state directory: %w; "+
			"run as root, or choose another one with --state-dir (MINISWARM_STATE_DIR in /etc/default/miniswarm)", err)
	}
	keys := datakeys.New(cfg.StateDir)
	// A certificate may have expired while the machine was off. The node renews it first.
	credentials, err := identity.NewStore(identity.StoreConfig{
		Dir:          cfg.StateDir,
		Now:          cfg.Now,
		AllowExpired: true,
		Sealer:       keys,
	})
	if err != nil {
		return nil, fmt.Errorf("the daemon cannot start: %w", err)
	}
	n := &Node{
		cfg:         cfg,
		keys:        keys,
		credentials: credentials,
		ids:         cluster.RandomIDs(rand.Reader),
		holders:     newSocketHolders(cfg),
		local:       swarm.LocalNodeStateInactive,
		retry:       make(chan struct{}, 1),

		dialSurvivor: new(net.Dialer).DialContext,
	}
	n.instance = n.ids.Next()
	n.metrics = metrics.New(n.metricsView)
	n.pages = n.statusPages()
	n.api, err = engineapi.NewServer(engineapi.Config{
		Local:   n,
		Engine:  cfg.Engine,
		Socket:  cfg.Socket,
		Logger:  cfg.Logger,
		Version: cfg.Version,
		About:   n.pages,

		ResolvConfDir: filepath.Join(cfg.StateDir, statedir.AgentDir, "dns"),
		Elections:     n,
	})
	if err != nil {
		return nil, fmt.Errorf("the daemon cannot start: %w", err)
	}
	return n, nil
}

// Run serves the socket and, while the machine is part of a cluster, runs its agent and manager. It returns when ctx
// ends. Containers and kernel state stay.
func (n *Node) Run(ctx context.Context) error {
	lock, err := statedir.Lock(n.cfg.StateDir)
	if err != nil {
		return err
	}
	defer lock.Close()
	// Requests about the membership wait until it has been read from disk.
	n.changing.Lock()
	if n.mayHaveMembership() {
		n.setState(swarm.LocalNodeStatePending, nil)
	}
	listener, err := listenSocket(n.cfg.Socket, n.cfg.SocketGroup)
	if err != nil {
		n.changing.Unlock()
		return err
	}
	stopRequested := ctx.Done()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	n.mu.Lock()
	n.root = ctx
	n.mu.Unlock()
	server := newSocketServer(ctx, n.api.Socket(), n.cfg.Logger)
	serveDiscovery := openDiscovery(n.cfg, n.api.Discovery())
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("the daemon stopped, because its socket no longer accepts connections: %w; "+
				"run 'miniswarm start', which creates a new socket", err)
		}
		return nil
	})
	g.Go(func() error {
		select {
		case <-stopRequested:
			n.announceRestart(gctx) // the agent and the manager must still run for this
			cancel()
		case <-gctx.Done():
		}
		return nil
	})
	g.Go(func() error { return n.api.Run(gctx) })
	g.Go(func() error { serveDiscovery(gctx); return nil })
	g.Go(func() error { n.holders.Renew(gctx, n.cfg.Logger); return nil })
	g.Go(func() error { n.restartAfterFailures(gctx); return nil })
	g.Go(func() error { n.followRecoveries(gctx); return nil })
	g.Go(func() error { n.watchAddress(gctx); return nil })
	g.Go(func() error {
		n.resumeLocked()
		n.changing.Unlock()
		<-gctx.Done()
		// Requests end first, so that no client sees a half-stopped node. Then the parts end that served them.
		_ = server.Close()
		cancel()
		n.changing.Lock() // an init, join or leave in progress ends with ctx
		defer n.changing.Unlock()
		if m := n.current(); m != nil {
			<-m.done
			return m.close()
		}
		return nil
	})
	n.cfg.Logger.Info("daemon started", "socket", n.cfg.Socket, "engine", n.cfg.Engine, "state", n.cfg.StateDir)
	if err := g.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// resumeLocked starts the membership that is on disk. If that fails, the node shows the error and the socket still
// serves, so that the machine can leave. The caller holds changing.
func (n *Node) resumeLocked() {
	if n.ending() {
		return
	}
	err := recovery.Finish(n.cfg.StateDir)
	if err == nil {
		err = n.startFromDisk()
	}
	switch {
	case err != nil:
		n.setFailed("cannot return to the cluster", err)
	case n.current() == nil: // only an interrupted recovery was on disk
		n.setState(swarm.LocalNodeStateInactive, nil)
	}
}

// mayHaveMembership reports whether the disk may hold a membership. Until it is resumed, no client may hear that
// there is none.
func (n *Node) mayHaveMembership() bool {
	return statedir.Exists(filepath.Join(n.cfg.StateDir, statedir.StateFile)) || recovery.Unfinished(n.cfg.StateDir)
}

// startFromDisk starts the membership that is on disk, if there is one.
func (n *Node) startFromDisk() error {
	state, err := statedir.Load(n.cfg.StateDir)
	if err != nil || state == nil {
		return err
	}
	switch err := n.loadDataKeys(); {
	case errors.Is(err, datakeys.ErrLocked):
		return n.startLocked(state)
	case err != nil:
		return err
	}
	if _, err := n.credentials.Load(); err != nil {
		return err
	}
	return n.startHere(state)
}

// startHere starts a membership with the addresses that the machine has now.
func (n *Node) startHere(state *statedir.State) error {
	n.mu.Lock()
	before := n.addrsBefore
	n.mu.Unlock()
	changed, err := state.UpdateAddresses(n.cfg.addressFlags(), before, n.cfg.Logger)
	if err != nil {
		return err
	}
	if changed {
		if err := state.Save(n.cfg.StateDir); err != nil {
			return err
		}
	}
	return n.start(state, nil, nil)
}

func (n *Node) setState(s swarm.LocalNodeState, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.local, n.failed = s, err
}

// start starts a membership under the context of Run. first returns the first objects of a new cluster, nil if the
// cluster exists.
func (n *Node) start(state *statedir.State, first func() *cluster.Txn, peers []protocol.Member) error {
	if !n.running() {
		return errStopping
	}
	m, err := newMembership(n, state, first, peers)
	if err != nil {
		return err
	}
	n.launch(m, swarm.LocalNodeStateActive)
	return nil
}

// launch runs a membership under the context of Run.
func (n *Node) launch(m *membership, local swarm.LocalNodeState) {
	n.mu.Lock()
	n.membership, n.local, n.failed = m, local, nil
	ctx, cancel := context.WithCancelCause(n.root)
	n.mu.Unlock()
	m.stop = cancel
	go func() {
		defer close(m.done)
		err := m.run(ctx)
		if _, removed := errors.AsType[*agent.RemovedError](err); removed && ctx.Err() == nil {
			m.setErr(n.cleanUpRemoved(ctx, m, err))
			return
		}
		m.setErr(err)
		if err != nil && ctx.Err() == nil {
			n.setFailed("node stopped working in its cluster", err)
		}
	}()
}

// cleanUpRemoved shows that the cluster has removed this node, and removes its containers: the cluster runs these
// tasks on other nodes now.
func (n *Node) cleanUpRemoved(ctx context.Context, m *membership, err error) error {
	// The log names our commands: typed as they are, Docker's would go to the Docker Engine.
	n.cfg.Logger.Error("node was removed from cluster", "err", err,
		"todo", "nothing if that was intended: the daemon now removes the containers of its tasks; "+
			"to join again, run 'miniswarm leave --force' here, then 'miniswarm join --token TOKEN "+
			m.otherManagerAddr()+"' ('miniswarm token worker' on a manager prints the token)")
	err = fmt.Errorf("%w; %s", err, m.howToJoinAgain())
	n.setState(swarm.LocalNodeStateError, err)
	if cleanErr := m.cleanUp(ctx); cleanErr != nil && ctx.Err() == nil {
		n.cfg.Logger.Error("cannot clean up this removed node", "err", cleanErr,
			"todo", hintLeftovers)
		n.setState(swarm.LocalNodeStateError, fmt.Errorf("%w\n%w: %w", err, errNotCleanedUp, cleanErr))
	}
	return err
}

// running reports whether Run has begun and its context has not ended.
func (n *Node) running() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.root != nil && n.root.Err() == nil
}

// ending reports whether the context of Run has ended.
func (n *Node) ending() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.root != nil && n.root.Err() != nil
}

// current returns the membership, nil if there is none.
func (n *Node) current() *membership {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.membership
}

// manager returns the manager on this machine, nil if there is none.
func (n *Node) manager() *localManager {
	if m := n.current(); m != nil {
		return m.manager()
	}
	return nil
}

// endMembership stops the membership and closes it, so that another one can start. Containers stay.
func (n *Node) endMembership(cause error) {
	m := n.current()
	if m == nil {
		return
	}
	m.stop(cause)
	n.closeMembership(m)
}

// closeMembership waits for the end of a membership and forgets it.
func (n *Node) closeMembership(m *membership) {
	<-m.done
	if err := m.close(); err != nil {
		n.cfg.Logger.Warn("cannot close network and engine connections", "err", err,
			"todo", "containers keep running; if 'miniswarm doctor' finds a problem here, "+
				"run 'miniswarm stop && miniswarm start'")
	}
	n.mu.Lock()
	n.membership = nil
	n.mu.Unlock()
}

// Info implements engineapi.Local.
func (n *Node) Info() swarm.Info {
	n.mu.Lock()
	m, info := n.membership, swarm.Info{LocalNodeState: n.local}
	if n.failed != nil {
		info.Error = n.failed.Error()
	}
	n.mu.Unlock()
	if m == nil {
		return info
	}
	info.NodeAddr, _, _ = net.SplitHostPort(m.state.AdvertiseAddr)
	if m.locked {
		if info.Error == "" { // otherwise the manager was unlocked and could not start
			info.Error = apierror.IsLocked
		}
		return info
	}
	info.NodeID = m.nodeID
	info.ControlAvailable = m.manager() != nil
	if info.Error == "" {
		info.Error = m.problem()
	}
	for _, a := range m.managers() {
		info.RemoteManagers = append(info.RemoteManagers, swarm.Peer{NodeID: a.NodeID, Addr: a.Addr})
	}
	return info
}

// problem returns the most important reason why a running node is not well, "" if there is none.
func (m *membership) problem() string {
	if why := m.untrustedReason(); why != "" {
		return why + "; " + hintUntrusted
	}
	switch err := m.checkCertificateTime(); {
	case errors.Is(err, identity.ErrClockBehind):
		return err.Error() + "; otherwise the daemon renews the certificate automatically"
	case err != nil:
		return "this node's certificate has expired, and the daemon is asking the managers to renew it; " +
			"if this persists, run 'miniswarm doctor' on this node"
	}
	if why := m.refusedReason(); why != "" {
		return why
	}
	return m.droppedReason()
}
