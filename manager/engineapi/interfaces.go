package engineapi

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/attach"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Local is this machine as a node of a cluster. Package node implements it.
type Local interface {
	// Init makes this machine the first manager of a new cluster and returns its node id. It returns when the cluster
	// can be used.
	Init(ctx context.Context, req swarm.InitRequest) (nodeID string, err error)
	// Join makes this machine a node of an existing cluster. It returns when the node has its certificate and runs.
	Join(ctx context.Context, req swarm.JoinRequest) error
	// Leave removes this machine from its cluster, with all containers of the cluster.
	Leave(ctx context.Context, force bool) error
	// Unlock starts the manager of a machine whose keys are locked. Errors have Docker's texts and status codes. After
	// an error nothing has changed.
	Unlock(ctx context.Context, key string) error
	// Backup writes an encrypted backup of the cluster to w. An error before the first byte can still be sent to the
	// client.
	Backup(ctx context.Context, secret string, w io.Writer) error
	// Recover creates a cluster with this machine as its only manager, from a backup in body or from this machine's own
	// disk. It reports what was kept, or with a dry run what would be kept.
	Recover(ctx context.Context, req backup.RecoverRequest, body io.Reader) (*backup.Report, error)
	// Rejoin makes this node look for the managers of its cluster at one more address. It returns when the node has a
	// session with them.
	Rejoin(ctx context.Context, addr string) error
	// Info returns this node's part of the Swarm field of /info: node id, address, state, error, known managers and
	// ControlAvailable. The API adds Nodes, Managers and Cluster.
	Info() swarm.Info
	// Attach gives a container of this machine an address on a network of the cluster, and creates the engine's network
	// for it. An error with status 404 means that the cluster has no such network.
	Attach(ctx context.Context, req protocol.AttachRequest) (*Attachment, error)
	// SettleAttachments waits for a moment until the managers have released the addresses of containers that the engine
	// no longer has.
	SettleAttachments(ctx context.Context)
	// Control returns the cluster as this manager sees it. Otherwise it returns a 503 with Docker's text: the machine
	// is not in a cluster, a worker or locked, or the managers have no quorum yet.
	Control() (Control, error)
}

// Attachment is the address of a container on a network of the cluster.
type Attachment struct {
	// Network is the engine's name for the network.
	Network string
	// Address is the container's address. Resolver is the DNS server of the network, invalid if it has none.
	Address, Resolver netip.Addr
	// Address6 is the container's IPv6 address, invalid if the network has none on this node.
	Address6 netip.Addr
	// Done says that the engine has created or refused the container. Done must be called. The address of a container
	// that does not exist is then released.
	Done func()
}

// attachNode adapts a Local to package attach, which cannot import [Attachment].
type attachNode struct{ Local }

// Attach implements attach.Node.
func (n attachNode) Attach(ctx context.Context, req protocol.AttachRequest) (*attach.Attachment, error) {
	at, err := n.Local.Attach(ctx, req)
	return (*attach.Attachment)(at), err
}

// Control is the cluster as an active manager sees it.
type Control interface {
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
	// Explain returns what the scheduler would decide about a task at present.
	//
	// Deprecated: package engineapi no longer calls it, because each call reads all tasks of the cluster.
	Explain(snap *cluster.Snapshot, t *cluster.Task) scheduler.Decision
}

// readObject returns the object that ref names, and the snapshot in which it was found.
func readObject[T cluster.Object](
	ctx context.Context, c Control, k cluster.Kind, ref string,
) (*cluster.Snapshot, T, error) {
	var none T
	snap, err := c.Read(ctx)
	if err != nil {
		return nil, none, err
	}
	o, err := objects.Find[T](snap, k, ref)
	return snap, o, err
}

// changeObject commits what change returns for the object that the request names, and responds with a status.
func changeObject[T cluster.Object](
	c Control, w http.ResponseWriter, r *http.Request, k cluster.Kind, status int,
	change func(*cluster.Snapshot, T) (*cluster.Txn, error),
) error {
	_, err := c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		o, err := objects.Find[T](snap, k, r.PathValue("id"))
		if err != nil {
			return nil, err
		}
		return change(snap, o)
	})
	if err == nil {
		w.WriteHeader(status)
	}
	return err
}
