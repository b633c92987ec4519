package engineapi

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// Manager is all that the endpoints need of an active manager. Package node implements it.
type Manager interface {
	// Leader returns whether this manager leads, and otherwise the leader's node id and address (host:port). Both are
	// empty without a leader.
	Leader() (self bool, nodeID, addr string)
	// Forward returns an authenticated transport for requests to another manager's cluster port, below
	// protocol.PathEngine.
	Forward(nodeID string) http.RoundTripper
	// Read returns a linearizable snapshot.
	Read(ctx context.Context) (*cluster.Snapshot, error)
	// Stale returns this manager's own state without waiting, and for how long the manager has known no leader. known
	// is false if it has not known a leader since its start.
	Stale() (snap *cluster.Snapshot, age time.Duration, known bool)
	// Update commits the transaction that fn returns for the newest snapshot. If the cluster has changed in the
	// meantime, Update calls fn again. Errors of fn are returned unchanged.
	Update(ctx context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error)
	// Watch returns a snapshot and the committed changes that follow. The channel is closed at the end and when its
	// reader lags. stop ends the watch.
	Watch() (start *cluster.Snapshot, events <-chan []cluster.Event, stop func())
	// ConfigureCA returns cl with another CAConfig, which may start a rotation of the root CA. It commits nothing.
	// Errors with status 400 have Docker's texts.
	ConfigureCA(ctx context.Context, cl *cluster.Cluster, want swarm.CAConfig) (*cluster.Cluster, error)
	// IDs returns the source of ids for new objects.
	IDs() cluster.IDs
	// Members returns the members of the raft group.
	Members() []protocol.Member
	// Reachability returns whether the leader can reach a manager.
	Reachability(nodeID string) swarm.Reachability
	// RollCall asks all managers for a response, so that Reachability knows managers that have just died. Only the
	// leader can do that.
	RollCall(ctx context.Context) error
	// TaskLogs reads a task's log from its node line by line, until its end or an error of each.
	TaskLogs(ctx context.Context, nodeID string, req protocol.LogRequest, each func(protocol.LogMessage) error) error
	// Dial opens a stream to a node's agent, which handles HTTP requests on it. Only the leader can do that.
	Dial(ctx context.Context, nodeID string) (net.Conn, error)
	// Decisions returns the recorded decisions about a task, oldest first.
	Decisions(taskID string) []orchestrator.Decision
	// Unchecked reports whether an update could not compare a task with the old replicas.
	Unchecked(taskID string) bool
	// Confirmed returns until when the nodes' heartbeats have confirmed the states of their tasks.
	Confirmed() outcome.Confirmed

	// OneOffs tracks which one-off tasks ('service run') still have a client. It returns nil if this manager runs none.
	OneOffs() *oneoff.Holders
	// Transfers returns what moves and copies volumes, or nil if this manager starts no transfers.
	Transfers() *volumetransfer.Coordinator
	// Images returns nil if this manager stores no images.
	Images() *imagestore.Store
	// Usage calls read with the leader's history, which read must not keep. It returns false if this manager does not
	// lead.
	Usage(read func(*usage.History)) bool
	// Autoscaling returns the leader's latest decision about a service.
	Autoscaling(serviceID string) (autoscale.Decision, bool)
	// Frames returns the frames of the leader, beginning with a full one. The channel is closed when the term ends and
	// when its reader lags.
	Frames(ctx context.Context, replayable bool) (<-chan simulate.Frame, error)
	// LogIndexes returns how far the log of each manager is, by raft id.
	LogIndexes(ctx context.Context) (map[uint64]uint64, error)
	// CheckProxies waits until every node serves the cluster's domains, or until ctx ends. Without domains, the nodes
	// test whether ports 80 and 443 are free. It returns the problems, and among them those of taken ports.
	CheckProxies(ctx context.Context) (all, takenPorts []api.ServiceWarning)
	// FailingDomains says for which services the requests to their domains fail, and what to do.
	FailingDomains(ctx context.Context) []string
}
