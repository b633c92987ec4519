package agent

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/internal/dataplane"
	"github.com/miniswarm/miniswarm/agent/taskdb"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
	"github.com/miniswarm/miniswarm/internal/image/imageclean"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
	"github.com/miniswarm/miniswarm/internal/service/logretention"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
	"github.com/miniswarm/miniswarm/internal/stream/portforward"
	"github.com/miniswarm/miniswarm/internal/transfer/volumehost"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// This file assembles the agent from its components and runs them. "The engine" is the node's Docker Engine. A session
// is the agent's long-lived connection to the leader, which accepts it with a Welcome message (session.go).

const (
	// Containers are created and started a few at a time. On two CPUs, four to six at a time were as fast overall
	// as eight, and the first container was ready sooner.
	minSlots, slotsPerCPU = 6, 2
	databaseName          = "tasks.db"
)

// Mesh is the node's data plane; *ingress.Mesh implements it.
type Mesh = dataplane.Mesh

// Names is the DNS server of the node's containers; *names.Server implements it.
type Names = dataplane.Names

// Config has the settings and dependencies of an agent.
type Config struct {
	// NodeID is this node's id. Required.
	NodeID string
	// StateDir is the directory of the task database. It must exist. Required.
	StateDir string
	// Engine runs the containers. Required.
	Engine engineclient.Engine
	// Ping asks the engine for a response, see engineclient.Adapter.Ping. Nil: an engine that hangs is not noticed.
	Ping func(context.Context) error
	// EngineStarted is normally [engineclient.Adapter.Started]. It may be nil.
	EngineStarted func(context.Context) (time.Time, error)
	// InspectExec is normally [engineclient.Adapter.InspectExec]; nil: commands in containers get no signals.
	InspectExec func(ctx context.Context, execID string) (container.ExecInspect, error)
	// VolumeList finds the node's volumes, normally with the [engineclient.Adapter]; nil: the node reports none.
	VolumeList volumereport.Engine
	// VolumeCopies is the engine for moves, copies, exports and imports of volumes; nil: the node refuses them.
	VolumeCopies *engineclient.Adapter
	// ImageStore tags and removes the engine's images; nil: the node cannot run images stored in the cluster, and does
	// no image cleanup.
	ImageStore engineclient.ImageStore
	// DiscardPartialPulls is normally [engineclient.Adapter.DiscardPartialPulls]; nil: a power failure can damage new
	// images.
	DiscardPartialPulls func(context.Context) error
	// Processes finds the processes of containers while the engine is gone; nil: their tasks wait for the engine.
	Processes docker.Processes
	// Dial opens a mutually authenticated connection to a manager's cluster port. Required.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// LocalStream opens a stream if the leader in this process has asked for it, and otherwise returns nil. Optional.
	LocalStream func(id string) net.Conn
	// Managers are the managers known when the agent starts. The agent adds those that it has saved on disk.
	Managers []protocol.ManagerAddr
	// Epoch is the greatest epoch of the cluster that this node has seen (see cluster.NextEpoch). The agent ignores
	// leaders with a smaller epoch. OnEpoch is called before the agent follows a leader with a greater epoch; if
	// OnEpoch returns an error, the agent does not follow that leader. OnEpoch may be nil.
	Epoch   uint64
	OnEpoch func(uint64) error
	// Mesh is the node's data plane; nil if another daemon on this machine has it. Without a data plane the engine
	// chooses the addresses of containers, and published ports do not lead to them.
	Mesh Mesh
	// Proxy is the reverse proxy for domains; nil: the node serves none. The agent runs it.
	Proxy *proxyhost.Host
	// Names is the DNS server of the node's containers; nil: they use the engine's DNS only.
	Names Names
	// Networks creates the engine's networks. Use the same value as the data plane. Nil: the agent makes its own.
	Networks *docker.Networks
	// Files holds the secrets and configs of containers; nil: tasks that use any are rejected.
	Files *docker.Files
	// Socket is what tasks get that mount /var/run/docker.sock; nil: they get the file with that name.
	Socket *docker.DaemonSocket
	// DataAddr is the node's underlay address for overlay traffic; empty: the address that the managers see.
	DataAddr string
	// Listeners returns the TCP ports on which a process listens, normally [docker.Listeners]. With it, a container
	// without a health check counts as running when it listens on its published ports, and is stopped only after it has
	// accepted all connections. Nil: such a container counts as running at once, and is stopped at once.
	Listeners func(pid int) (map[uint16]int, error)
	// DialContainer connects readiness probes to a container; nil: [docker.DialInside].
	DialContainer func(ctx context.Context, containerID string, pid int, port uint16) (net.Conn, error)
	// ListenAddresses is normally [docker.ListenAddresses]. With it, a program on the wrong address is reported.
	ListenAddresses func(pid int) (map[uint16][]netip.Addr, error)
	// WatchResponses is normally sockdiag.WatchResponses. With it, an overloaded container is not stopped as unhealthy.
	WatchResponses func(pid int) (end func() (responded bool), err error)
	// Announce is normally the function [docker.Announce]. It may be nil.
	Announce func(containerID string, pid int, addrs []netip.Addr) error
	// Redirect is normally the function [docker.Redirect]. It may be nil.
	Redirect func(containerID string, pid int, r nft.Redirect) error
	// ForgetClosed is called with the addresses of a drained container before it is stopped, see
	// ingress.Mesh.ForgetClosed. It may be nil.
	ForgetClosed func(ctx context.Context, addrs []netip.Addr) error
	// WatchSilence is called once, to register a function as with ingress.Mesh.OnSilent. It may be nil.
	WatchSilence func(changed func(deadByNodeID map[string]bool))
	// HostRanges returns the addresses that overlay networks must avoid on this machine. It may be nil.
	HostRanges func() []hostrange.Range
	// Meter measures what the node and its containers use; nil: the leader does not learn that.
	Meter Meter
	// Limits is called with each description of the engine. It returns the cores and the bytes of memory to which the
	// whole node is limited, 0 for no limit. It may be nil.
	Limits func(system.Info) (cpus, memory float64)
	// WireGuard returns the public keys of the data plane. Call [Agent.Redescribe] when they change. It may be nil.
	WireGuard func() cluster.WireGuard
	// Hostname describes the node until the engine has been reached.
	Hostname string
	// Version is miniswarm's version.
	Version string
	// Instance is different for each run of a daemon. The managers use it to detect two machines with the same node id.
	// Empty: they do not detect that.
	Instance string
	// TLSInfo returns the certificate data of the node's description. It is called whenever the description is sent. It
	// may be nil. See [Agent.Redescribe].
	TLSInfo func() swarm.TLSInfo
	// Heartbeat replaces the heartbeat period that the leader asks for, unless it is 0.
	Heartbeat time.Duration
	// Offline skips pulls of images that the node has (DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1).
	Offline bool
	// About serves the leader's requests about this node, below /node/; nil: not found.
	About http.Handler
	// OnNode is called with this node's object whenever the leader sends it, OnManagers with the list of managers.
	// OnRefused is called when the leader refuses a session because another machine has the same node id. OnAlone is
	// called when no manager has accepted a session, with the error of each manager by its address. All must return
	// quickly, and may be nil.
	OnNode     func(*cluster.Node)
	OnManagers func([]protocol.ManagerAddr)
	OnRefused  func(reason string)
	OnAlone    func(map[string]error)
	// OnTrust is called with the certificates to trust when a session begins, when they change, and when the leader
	// repeats them. It must return quickly, and may be nil.
	OnTrust func(protocol.Trust)
	// Logger receives log messages; nil: no logging.
	Logger *slog.Logger
}

// Agent is the worker of one node.
type Agent struct {
	cfg         Config
	log         *slog.Logger
	watcher     *docker.Watcher
	presence    *docker.Presence
	networks    *docker.Networks
	recorder    *taskdb.Recorder
	reporter    *statusReporter
	node        *nodeState
	describer   *describer
	sources     sourceWatcher
	external    sourceWatcher
	inventory   *volumereport.Tracker
	copies      *volumehost.Host // may be nil
	blobs       *blobfetch.Fetcher
	pulling     *pullJournal        // may be nil
	pulled      *imageclean.Cleaner // may be nil
	project     *projectmounts.Store
	attached    *attachedContainers
	worker      *worker
	survivors   runningTasks
	forwards    *portforward.Handler
	dataPlane   *dataplane.Syncer
	cleaner     *cleaner
	logRetainer *logRetainer
	noSession   pacing.Failure
	streams     resumableStreams
	// lastingStreams outlast any interruption.
	lastingStreams *leaderStreams
	// restarting is set by AnnounceRestart.
	restarting atomic.Bool
	// descriptionChanges counts the calls of Redescribe.
	descriptionChanges atomic.Uint64
	// reconnectWindow is the ReconnectWindow of the last leader's welcome, or follows from a busy leader's refusal.
	reconnectWindow atomic.Int64
	// usagePeriod is the UsagePeriod of the last leader's welcome.
	usagePeriod atomic.Int64
	// next is the connection that a session has opened for its successor, or nil.
	next atomic.Pointer[leaderConn]

	mu           sync.Mutex             // guards all fields below
	running      bool                   // Run was called
	session      *session               // nil between sessions
	sessionEnded time.Time              // end of the last session, zero before that
	sessionCount uint64                 // sessions so far
	managers     []protocol.ManagerAddr // known managers
	leader       string                 // address of the last leader
	epoch        uint64                 // greatest epoch seen
	seeks        uint64                 // calls of Seek
	found        chan struct{}          // closed when the next session begins; nil if nobody waits for it
}

// New returns an agent. It starts nothing.
func New(cfg Config) (*Agent, error) {
	switch {
	case cfg.NodeID == "":
		return nil, errors.New("agent: the configuration has no node ID; please report this as a bug")
	case cfg.StateDir == "":
		return nil, errors.New("agent: the configuration has no state directory; please report this as a bug")
	case cfg.Engine == nil:
		return nil, errors.New("agent: the configuration has no engine; please report this as a bug")
	case cfg.Dial == nil:
		return nil, errors.New("agent: the configuration has no Dial function; please report this as a bug")
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.DialContainer == nil {
		cfg.DialContainer = dialInside
	}
	if cfg.Networks == nil {
		cfg.Networks = docker.NewNetworks(cfg.Engine, cfg.NodeID)
	}
	a := &Agent{cfg: cfg, log: cfg.Logger, networks: cfg.Networks, managers: cfg.Managers, epoch: cfg.Epoch}

	// Each component is created after its dependencies, which notify it through signals.
	triggers, cleanup := dataplane.NewTriggers(), pacing.NewSignal()
	a.recorder = taskdb.NewRecorder(a.log)
	a.reporter = newStatusReporter()
	a.streams.leaderStreams = newLeaderStreams()
	a.lastingStreams = newLeaderStreams()
	a.lastingStreams.outlastSession = true
	a.node = newNodeState(a.recorder)
	a.describer = newDescriber(cfg.Engine, cfg.Hostname, cfg.TLSInfo, a.log, a.Redescribe)
	a.describer.hostRanges = cfg.HostRanges
	a.describer.limits = cfg.Limits
	if cfg.Mesh != nil {
		a.describer.fileLimit = openfiles.Own()
	}
	a.sources.period, a.sources.due = sourcePeriod, make(chan struct{}, 1)
	a.external.period, a.external.due = externalPeriod, make(chan struct{}, 1)
	a.inventory = volumereport.NewTracker(cfg.VolumeList, a.Redescribe)
	a.logRetainer = &logRetainer{
		Engine: cfg.Engine, store: logretention.New(filepath.Join(cfg.StateDir, retainedLogsDir)), log: a.log,
		turns: make(chan struct{}, maxSaves),
	}
	if cfg.VolumeCopies != nil {
		a.copies = volumehost.New(engineclient.CopyEngine{Adapter: cfg.VolumeCopies}, cfg.StateDir, a.log)
		a.copies.IsShared = isOnSharedFileSystem
		a.copies.Filled, a.copies.RemoveContainer = a.inventory.Filled, a.logRetainer.Remove
		a.copies.HistoryLoaded = a.Redescribe
	}
	a.watcher = docker.NewWatcher(cfg.Engine, cfg.NodeID, a.log)
	a.presence = docker.NewPresence(cfg.Engine, cfg.Ping, a.engineChanged)
	a.watcher.Opened, a.watcher.Broken = triggers.Verify.Send, a.presence.Lose
	a.watcher.UnwatchedStart = cleanup.Send // it may have been recreated after its task was removed
	a.attached = newAttachedContainers(cfg.Engine, a.networks, a.node, triggers.Clients, a.log)
	a.blobs = blobfetch.New(cfg.Dial, a.imageSources)
	a.pulling = newPullJournal(cfg)
	a.pulled = newImageCleaner(cfg, a.pulling, a.blobs)
	if a.project = newProjectStore(cfg, a.blobs); a.inventory != nil {
		a.inventory.HasOnlySeed = a.project.HasOnlySeed
	}
	secrets := newSecretStore()
	runtime := a.newRuntime(secrets)
	runtime.Hosts = docker.NewFiles(filepath.Join(cfg.StateDir, "hosts"), nil)
	a.worker = newWorker(workerParts{
		log:      a.log,
		runtime:  runtime,
		node:     a.node,
		secrets:  secrets,
		attached: a.attached,
		reporter: a.reporter,
		recorder: a.recorder,
		copies:   a.copies,
		triggers: triggers,
		cleanup:  cleanup,
	})
	a.openReplicaStore()
	a.worker.compose = a.newComposeHost()
	a.logRetainer.worker = a.worker
	a.networks.ProtectNeeded(a.worker.needsNetwork)
	planeConfig := dataplane.Config{
		NodeID:   cfg.NodeID,
		DataAddr: cfg.DataAddr,
		Mesh:     cfg.Mesh,
		Names:    cfg.Names,
		Triggers: triggers,
		Node:     a.node.get,
		Clients:  a.worker.dnsClients,
		Tasks:    a.worker.liveTasks,
		Record:   a.recorder.PutMesh,
		Logger:   a.log,
	}
	if cfg.Proxy != nil {
		planeConfig.Proxy = func(services []protocol.MeshService, done func()) {
			cfg.Proxy.SetDownAfter(a.dataPlane.DownAfter())
			cfg.Proxy.SetServices(services, done)
		}
	}
	a.dataPlane = dataplane.New(planeConfig)
	if cfg.WatchSilence != nil {
		cfg.WatchSilence(a.dataPlane.SetSilent)
	}
	runtime.ServiceNames, runtime.Held = a.dataPlane.ServiceNames, a.dataPlane.Held
	if cfg.Mesh != nil {
		a.worker.routes = a.dataPlane
	}
	a.cleaner = &cleaner{
		nodeID:   cfg.NodeID,
		engine:   a.logRetainer,
		files:    cfg.Files,
		hosts:    runtime.Hosts,
		project:  a.project,
		replicas: a.worker.replicas,
		local:    a.networks,
		known:    a.worker.known,
		wake:     cleanup,
		log:      a.log,
	}
	if cfg.Mesh == nil {
		a.cleaner.networks = a.networks
	}
	a.forwards = portforward.NewHandler(a.worker.dialTask)
	return a, nil
}

// Proxy returns the state of the node's proxy.
func (a *Agent) Proxy() proxyhost.Status {
	if a.cfg.Proxy == nil {
		return proxyhost.Status{}
	}
	return a.cfg.Proxy.Status()
}

// engineChanged tells the leader that the engine is gone or back.
func (a *Agent) engineChanged(gone bool) {
	a.Redescribe()
	if !gone {
		a.log.Info("Docker Engine answers again")
		return
	}
	a.log.Warn("Docker Engine does not answer",
		"effect", "this node gets no new tasks, and replicas whose containers end run on other nodes",
		"todo", "unless you stopped it, read its log: 'journalctl -u docker'")
}

// newRuntime returns what the controllers of all tasks share.
func (a *Agent) newRuntime(secrets *secretStore) *docker.Runtime {
	puller := a.cfg.Engine
	if a.pulled != nil {
		puller = a.pulled
	}
	var volumes docker.VolumeInspector
	if a.cfg.VolumeCopies != nil {
		volumes = engineclient.CopyEngine{Adapter: a.cfg.VolumeCopies}
	}
	return &docker.Runtime{
		Engine:        reportingEngine{engineclient.LimitLogs(a.logRetainer, a.watcher.Epoch), a.inventory},
		Watcher:       a.watcher,
		Presence:      a.presence,
		Processes:     a.cfg.Processes,
		EngineStarted: a.cfg.EngineStarted,
		Images:        docker.NewImages(puller),
		Networks:      a.networks,
		Node:          a.containerNode,
		Attachment:    a.node.waitForAddress,
		Payloads:      secrets,
		Files:         a.cfg.Files,
		Project:       a.project,
		Edits:         a.project,
		Volumes:       volumes,
		Socket:        a.cfg.Socket,
		Offline:       a.cfg.Offline,
		Listeners:     a.cfg.Listeners,
		Dial:          a.cfg.DialContainer,

		ListenAddresses: a.cfg.ListenAddresses,
		WatchResponses:  a.cfg.WatchResponses,
		Announce:        a.cfg.Announce,
		Redirect:        a.cfg.Redirect,
		ForgetClosed:    a.cfg.ForgetClosed,
		Slots:           make(chan struct{}, max(minSlots, slotsPerCPU*runtime.NumCPU())),
		Logger:          a.log,
	}
}

// containerNode returns the properties of this node that its containers' configuration depends on.
func (a *Agent) containerNode() docker.Node {
	n := docker.Node{
		ID:             a.cfg.NodeID,
		Description:    a.describer.description(),
		FixedAddresses: a.cfg.Mesh != nil,
		Names:          a.cfg.Names != nil,
		Allowed:        a.node.allowed(),
	}
	if a.cfg.Files != nil {
		n.Files = a.cfg.Files.Dir()
	}
	if a.cfg.Socket != nil {
		n.Socket = a.cfg.Socket.Path
		if discover := a.cfg.Socket.Discover; discover != nil {
			n.DiscoverSocket = discover.Path
		}
	}
	return n
}

// Run works until ctx ends, or until the cluster removes the node (*RemovedError). Containers keep running after that,
// and the next Run takes them over. It may be called once.
func (a *Agent) Run(ctx context.Context) error {
	a.mu.Lock()
	if a.running {
		a.mu.Unlock()
		return errors.New("agent: Run called twice; please report this as a bug")
	}
	a.running = true
	a.mu.Unlock()

	db, err := taskdb.Open(filepath.Join(a.cfg.StateDir, databaseName))
	if db == nil {
		return err
	}
	defer db.Close()
	if err != nil {
		a.log.Error("task database was damaged", "err", err,
			"todo", "if this repeats, check the disk")
	}
	stored, err := db.Read()
	if err != nil {
		a.log.Error("skipping unreadable tasks saved on disk", "err", err,
			"todo", "nothing, as the leader sends the tasks again; if this repeats, check the disk")
	}

	g, ctx := errgroup.WithContext(ctx)
	a.restore(ctx, stored)
	g.Go(func() error { return a.watcher.Run(ctx) })
	g.Go(func() error { return a.presence.Run(ctx) })
	g.Go(func() error { return a.describer.run(ctx) })
	g.Go(func() error { return a.inventory.Run(ctx) })
	g.Go(func() error { return a.sources.run(ctx, mayExist, a.Redescribe) })
	g.Go(func() error { return a.watchExternalVolumes(ctx) })
	g.Go(func() error { return a.dataPlane.Run(ctx) })
	g.Go(func() error { return a.cleaner.run(ctx) })
	if a.pulling != nil {
		g.Go(func() error { a.pulling.Run(ctx); return nil })
	}
	g.Go(func() error { return a.logRetainer.store.Run(ctx, a.logRetainer.failed) })
	g.Go(func() error { return a.attached.run(ctx) })
	g.Go(func() error { return a.reportUsage(ctx) })
	g.Go(func() error { return a.runSessions(ctx) })
	if a.pulled != nil {
		g.Go(func() error { return a.pulled.Run(ctx) })
	}
	if a.cfg.Proxy != nil {
		memory := func() int64 { return a.describer.description().Resources.MemoryBytes }
		g.Go(func() error { return a.cfg.Proxy.Run(ctx, memory) })
	}
	if a.copies != nil {
		g.Go(func() error { return a.copies.Run(ctx) })
		g.Go(func() error { return a.worker.replicas.Run(ctx) })
	}

	// The recorder ends last, so that the last changes of the other parts are saved.
	recording, stop := context.WithCancel(context.WithoutCancel(ctx))
	recorded := make(chan struct{})
	go func() {
		defer close(recorded)
		a.recorder.Run(recording, db)
	}()
	err = g.Wait()
	a.streams.wait()
	a.lastingStreams.wait()
	a.worker.wait()
	stop()
	<-recorded
	return err
}

// restore continues with the state that was saved before the last restart. Tasks run until ctx ends.
func (a *Agent) restore(ctx context.Context, stored taskdb.Content) {
	a.addManagers(stored.Managers)
	if stored.Node != nil {
		a.describer.assume(cluster.WithVolumes(stored.Node.Description, nil))
		a.inventory.Assume(stored.Node.Volumes())
	}
	a.node.restore(stored)
	a.worker.start(ctx, stored.Tasks)
	a.dataPlane.Restore(stored.Mesh)
	a.worker.triggers.Routes.Send()
}
