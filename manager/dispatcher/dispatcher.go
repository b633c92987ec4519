package dispatcher

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Store is the part of the replicated store that the dispatcher uses on the leader.
type Store interface {
	// Snapshot returns the newest applied state.
	Snapshot() *cluster.Snapshot
	// Read returns a state that includes everything acknowledged before the call. It fails on a deposed leader.
	Read(ctx context.Context) (*cluster.Snapshot, error)
	// Propose commits a transaction.
	Propose(ctx context.Context, txn *cluster.Txn) (uint64, error)
}

// Config configures a Dispatcher.
type Config struct {
	Store  Store
	Logger *slog.Logger
	IDs    cluster.IDs
	// Managers returns the addresses of the current managers, which agents are told.
	Managers func() []protocol.ManagerAddr
	// NodeID is the node of this manager. It may be empty.
	NodeID string
	// Keepalive returns when a node whose daemon has stopped last said that its containers run. It may be nil.
	Keepalive func(nodeID string) time.Time
	// Former is the previous leader.
	Former Former
	// Period is the heartbeat period. 0 means the period in the cluster's spec, which may change at any time. A node
	// that is silent for three periods is Down. Large clusters have longer times.
	Period time.Duration
	// Linger is how long a drained replica keeps running after every node has stopped sending to it (default 200 ms).
	// Packets on their way arrive in this time.
	Linger time.Duration
	// AckTimeout bounds the wait for acknowledgements before a stop (default 3 s).
	AckTimeout time.Duration
	// Counters are incremented by the dispatcher; nil means that nobody reads them.
	Counters *Counters
}

// Counters count the work of dispatchers, also over several terms. The zero value is ready to use.
type Counters struct {
	// Sessions counts sessions opened.
	// Heartbeats and Reports count messages received; a report is a message with task states.
	// Assignments and Meshes count messages sent with changes to a node's tasks and to its routing table.
	// Lost counts nodes marked Down.
	Sessions, Heartbeats, Reports, Assignments, Meshes, Lost atomic.Uint64
}

var defaultPeriod = settings.Heartbeat.Duration(nil)

const (
	defaultLinger     = 200 * time.Millisecond
	defaultAckTimeout = 3 * time.Second
	// minPeriod is a lower limit for the heartbeat period: heartbeats must not use up the cluster's resources when the
	// setting is wrong.
	minPeriod = 100 * time.Millisecond
	// missedLimit is how many periods without a message make a node Down, and how many missed heartbeats make it
	// suspect, so that new connections avoid it. Swarm uses the same number.
	missedLimit = 3
	// heartbeatsPerPeriod is how many heartbeats an agent sends in one period.
	heartbeatsPerPeriod = 4
)

// Dispatcher serves the sessions of all agents while this manager leads. A session is an agent's connection, over which
// it gets its tasks and the routing table (the mesh), and sends heartbeats and task states. Create a Dispatcher for
// each term: liveness is counted from the start of the dispatcher.
type Dispatcher struct {
	baselines *baselines
	cfg       Config
	// created is the origin of the monotonic times in sessions. A change of the machine's clock does not affect them.
	created time.Time
	// maxMessage bounds one message of a node. Tests lower it.
	maxMessage int
	// These wake watchDrains, watchLiveness and publishMeshes. They have capacity 1.
	drainsChanged, periodChanged, meshChanged chan struct{}

	meshes             atomic.Pointer[meshHistory] // nil before Run
	starting           chan struct{}               // has an element for each session that is starting; see admit
	inFlight           *semaphore.Weighted         // bytes; see reserveInFlight
	overload           overload
	usage              *usageSamples
	proxies            proxies
	rejoinWait         rejoinWait
	unchecked          sync.Map       // by task id; see Unchecked
	confirmed          sync.Map       // times by node id; see Confirmed
	goingDown          sync.Map       // by node id; see isGoingDown
	storeStatusFailure pacing.Failure // failures to store which nodes are down

	mu       sync.Mutex
	sessions map[string]*session       // guarded by mu; by node id
	mesh     *meshTable                // guarded by mu; nil before Run
	drains   map[string]*drain         // guarded by mu; by task id
	heard    map[string]time.Time      // guarded by mu; when nodes without a session were last heard
	pending  map[string]*pendingStream // guarded by mu; by id; streams that agents have not opened yet
	streams  map[*nodeStream]*session  // guarded by mu; open streams, and the sessions that they belong to
	timing   timing                    // guarded by mu
	silent   int                       // guarded by mu; ready nodes that were silent at the last check
	waiting  map[string]int            // guarded by mu; by node id; see keepWaiting
	managers []protocol.ManagerAddr    // guarded by mu; as agents are told; replaced, never modified
	// openRequests is guarded by mu.
	openRequests openRequests
	// usagePeriod is how often nodes are to send samples. Guarded by mu.
	usagePeriod time.Duration
	// duplicatesLogged has when a duplicate node was last logged, by node id. Guarded by mu.
	duplicatesLogged map[string]time.Time
	// countedFrom is the earliest time from which silence counts, except for the former leader. Guarded by mu.
	countedFrom time.Time
	former      Former // guarded by mu; zero once the former leader's silence counts like that of other nodes
	// followsOutage is set if this manager had known no leader for minOutage. Guarded by mu.
	followsOutage bool
	// returnedBy is when the agents of a large cluster have had the time to find this leader. Guarded by mu.
	returnedBy time.Time
	// served are the connections of ServeSession, also those that have no session yet. Guarded by mu.
	served  map[*session]bool
	closing bool           // guarded by mu
	serving sync.WaitGroup // counts served
}

// ErrStopped is returned by a dispatcher whose manager no longer leads.
var ErrStopped = errors.New("this manager is not the leader, and nodes report only to the leader")

// New returns a dispatcher that refuses sessions until Run is called.
func New(cfg Config) *Dispatcher {
	cfg.Linger = cmp.Or(cfg.Linger, defaultLinger)
	cfg.AckTimeout = cmp.Or(cfg.AckTimeout, defaultAckTimeout)
	if cfg.Counters == nil {
		cfg.Counters = &Counters{}
	}
	if cfg.Keepalive == nil {
		cfg.Keepalive = func(string) time.Time { return time.Time{} }
	}
	d := &Dispatcher{
		cfg:              cfg,
		created:          time.Now(),
		maxMessage:       maxMessage,
		drainsChanged:    make(chan struct{}, 1),
		periodChanged:    make(chan struct{}, 1),
		meshChanged:      make(chan struct{}, 1),
		starting:         make(chan struct{}, maxStarting),
		inFlight:         semaphore.NewWeighted(maxInFlight),
		usage:            newUsageSamples(),
		waiting:          map[string]int{},
		sessions:         map[string]*session{},
		drains:           map[string]*drain{},
		openRequests:     openRequests{},
		heard:            map[string]time.Time{},
		duplicatesLogged: map[string]time.Time{},
		pending:          map[string]*pendingStream{},
		streams:          map[*nodeStream]*session{},
		served:           map[*session]bool{},
	}
	d.baselines = &baselines{d: d, services: map[string]*observedService{}}
	return d
}

// Run serves until ctx ends or events is closed, then ends every session and waits for it. events must continue from
// the state in start.
func (d *Dispatcher) Run(ctx context.Context, start *cluster.Snapshot, events <-chan []cluster.Event) error {
	managers, usagePeriod := d.cfg.Managers(), d.usage.advance(start)
	d.proxies.refresh(d.cfg.Store)
	d.mu.Lock()
	d.usagePeriod = usagePeriod
	d.mesh, d.countedFrom = newMeshTable(start), time.Now()
	d.meshes.Store(newMeshHistory(d.mesh.current))
	d.timing, d.managers = timing{d.periodOf(start.Cluster()), clusterSize(start)}, managers
	d.returnedBy = d.countedFrom.Add(2 * d.timing.reconnectWindow())
	d.followsOutage = d.countedFrom.Sub(d.cfg.Former.Heard) > minOutage
	d.former = d.cfg.Former.asOf(d.countedFrom, d.timing.period)
	d.mu.Unlock()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.followStore(ctx, events) })
	g.Go(func() error { return d.watchLiveness(ctx) })
	g.Go(func() error { return d.watchDrains(ctx) })
	g.Go(func() error { return d.publishMeshes(ctx) })
	g.Go(func() error { return d.usage.run(ctx, d.cfg.Store, usagePeriod, d.setUsagePeriod) })
	g.Go(func() error { return d.baselines.run(ctx) })
	err := g.Wait()
	d.mu.Lock()
	d.closing = true
	for s := range d.served {
		s.end(ErrStopped)
	}
	d.mu.Unlock()
	d.serving.Wait()
	return err
}

// NodeConnected reports whether the node has a session.
func (d *Dispatcher) NodeConnected(nodeID string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sessions[nodeID] != nil
}

// Load returns the number of nodes with a session and the number of tasks that are draining.
func (d *Dispatcher) Load() (sessions, drains int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.sessions), len(d.drains)
}
