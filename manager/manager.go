package manager

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/https/certificates"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/stream/keepalive"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

// Store is the part of the replicated store that a manager uses. *raftstore.Store implements it.
type Store interface {
	Snapshot() *cluster.Snapshot
	Read(ctx context.Context) (*cluster.Snapshot, error)
	Update(ctx context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error)
	Propose(ctx context.Context, txn *cluster.Txn) (uint64, error)
	Watch(buffer int) *raftstore.Watch
	Status() raftstore.Status
	Leadership() raftstore.Leadership
	Reachable(raftID uint64) bool
	Members() []protocol.Member
	LeaderChanges() <-chan raftstore.Leadership
	AddMember(ctx context.Context, m protocol.Member) (protocol.Member, error)
	RemoveMember(ctx context.Context, raftID uint64) error
	Handler() http.Handler
}

// Config configures a Manager.
type Config struct {
	NodeID string
	// Addr is the host:port of this manager's cluster port, as other machines reach it.
	Addr        string
	Store       Store
	Credentials *identity.Store
	Logger      *slog.Logger
	// Bootstrap returns the first objects of a new cluster. It is nil except on the manager that runs init.
	Bootstrap func() *cluster.Txn
	// EngineAPI serves the Engine API's swarm endpoints for requests that other managers forward.
	EngineAPI http.Handler
	// Images has this manager's copies of the stored images; nil means that it keeps none.
	Images *imagestore.Store
	// HeartbeatPeriod overrides the cluster's setting if it is positive. Tests use it.
	HeartbeatPeriod time.Duration
	// Now is the clock of the orchestrator and of certificates; nil means time.Now.
	Now func() time.Time
	// About serves GET /metrics, /healthz and /readyz to nodes of the cluster; nil means status 404.
	About http.Handler
	// Passed is called after each pass of the orchestrator loop, with its duration and the number of changes. It must
	// return at once. nil means no call.
	Passed func(took time.Duration, changes int)
}

// Manager is one manager. Its methods may be called concurrently.
type Manager struct {
	cfg    Config
	ids    cluster.IDs
	client *identity.Client
	// authority signs certificates and plans rotations of the root CA.
	authority *identity.Authority
	handler   http.Handler

	certificates *certificates.Keeper // of domains

	transfers  *volumetransfer.Coordinator
	decisions  *decisionLog
	subscribe  chan *subscriber // read by the orchestrator loop
	autoscaler *autoscaler
	counters   dispatcher.Counters
	restarts   restartCount
	oneOffs    oneoff.Holders
	keepalives keepalive.Receiver
	// nodeChanged is set by the orchestrator loop, and taken back by the timed work.
	nodeChanged atomic.Bool
	passBegan   atomic.Int64 // when the current pass of the orchestrator loop began, in Unix ns; 0 between passes

	mu         sync.Mutex
	dispatcher *dispatcher.Dispatcher // guarded by mu; nil while this manager does not lead
}

// ErrNotLeader is returned by methods that only work on the leader.
var ErrNotLeader = errors.New("the cluster is changing leaders")

// New returns a manager that does nothing until Run is called.
func New(cfg Config) (*Manager, error) {
	if cfg.NodeID == "" || cfg.Store == nil || cfg.Credentials == nil || cfg.Logger == nil {
		return nil, errors.New("cannot start: a manager needs a node id, store, credentials and logger; " +
			"this is a bug in miniswarm, please report it")
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	m := &Manager{
		cfg:        cfg,
		ids:        cluster.RandomIDs(rand.Reader),
		client:     identity.NewClient(identity.ClientConfig{Now: cfg.Now}),
		decisions:  newDecisionLog(),
		subscribe:  make(chan *subscriber),
		autoscaler: &autoscaler{store: cfg.Store, logger: cfg.Logger, steps: make(chan autoscale.Step, stepBuffer)},
	}
	m.transfers = volumetransfer.New(volumetransfer.Config{
		Store: cfg.Store, Nodes: volumecopy.Client{Dial: m.Dial}, IDs: m.ids, Logger: cfg.Logger, Now: cfg.Now,
		Measured: m.measured,
	})
	m.certificates = certificates.NewKeeper(cfg.Store, cfg.Logger)
	var err error
	m.authority, err = identity.NewAuthority(identity.AuthorityConfig{
		Store:  cfg.Credentials,
		Now:    cfg.Now,
		Logger: cfg.Logger,
	})
	if err != nil {
		return nil, fmt.Errorf("manager: %w", err)
	}
	if m.handler, err = m.newHandler(); err != nil {
		return nil, fmt.Errorf("manager: %w", err)
	}
	return m, nil
}

// Handler serves the cluster port. The package comment lists its paths.
func (m *Manager) Handler() http.Handler { return m.handler }

// Counters returns the counters of this manager's dispatchers, over all its terms.
func (m *Manager) Counters() *dispatcher.Counters { return &m.counters }

// Transfers returns what moves and copies volumes while this manager leads.
func (m *Manager) Transfers() *volumetransfer.Coordinator { return m.transfers }

// OneOffs returns the one-off tasks whose commands wait at this manager.
func (m *Manager) OneOffs() *oneoff.Holders { return &m.oneOffs }

// Managers returns the addresses of all managers. Agents and followers use them to find the leader.
func (m *Manager) Managers() []protocol.ManagerAddr {
	var out []protocol.ManagerAddr
	for _, mem := range m.cfg.Store.Members() {
		out = append(out, protocol.ManagerAddr{NodeID: mem.NodeID, Addr: mem.Addr})
	}
	return out
}

// Leader returns whether this manager leads, and the leader's node id and address. addr is empty if there is no leader.
func (m *Manager) Leader() (self bool, nodeID, addr string) {
	l := m.cfg.Store.Leadership()
	// l.Leader becomes true a little later than the ids. Requests must not be forwarded to this manager meanwhile.
	return l.LeaderNodeID == m.cfg.NodeID, l.LeaderNodeID, l.LeaderAddr
}

// TaskLogs reads one task's log from its node; see [dispatcher.Dispatcher.TaskLogs].
func (m *Manager) TaskLogs(
	ctx context.Context, nodeID string, req protocol.LogRequest, each func(protocol.LogMessage) error,
) error {
	d := m.Dispatcher()
	if d == nil {
		return ErrNotLeader
	}
	return d.TaskLogs(ctx, nodeID, req, each)
}

// Dial opens a stream to the agent of a node; see [dispatcher.Dispatcher.Dial].
func (m *Manager) Dial(ctx context.Context, nodeID string) (net.Conn, error) {
	d := m.Dispatcher()
	if d == nil {
		return nil, ErrNotLeader
	}
	return d.Dial(ctx, nodeID)
}

// Usage calls read with what nodes and replicas have used since this manager leads; see the dispatcher's method. It
// returns false without a call if the manager does not lead.
func (m *Manager) Usage(read func(*usage.History)) bool {
	d := m.Dispatcher()
	if d != nil {
		d.Usage(read)
	}
	return d != nil
}

// Unchecked reports whether a task of an update has started without being compared with the old replicas; see
// [dispatcher.Dispatcher.Unchecked].
func (m *Manager) Unchecked(taskID string) bool {
	d := m.Dispatcher()
	return d != nil && d.Unchecked(taskID)
}

// Confirmed is [dispatcher.Dispatcher.Confirmed]. Nothing is confirmed if this manager does not lead.
func (m *Manager) Confirmed() func(nodeID string, wanted time.Time) time.Time {
	if d := m.Dispatcher(); d != nil {
		return d.Confirmed()
	}
	return func(string, time.Time) time.Time { return time.Time{} }
}

// Reachability returns whether the raft group reaches a manager. Only the leader knows this for all managers. It is
// unknown for a new member that does not vote yet: until then the cluster cannot count on it.
func (m *Manager) Reachability(nodeID string) swarm.Reachability {
	if nodeID == m.cfg.NodeID {
		return swarm.ReachabilityReachable
	}
	return reachability(m.cfg.Store.Members(), m.cfg.Store.Reachable, nodeID)
}

func reachability(members []protocol.Member, reachable func(raftID uint64) bool, nodeID string) swarm.Reachability {
	for _, m := range members {
		switch {
		case m.NodeID != nodeID:
		case m.Learner:
			return swarm.ReachabilityUnknown
		case reachable(m.RaftID):
			return swarm.ReachabilityReachable
		}
	}
	return swarm.ReachabilityUnreachable
}
