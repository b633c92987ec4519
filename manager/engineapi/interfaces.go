package engineapi

import (
	"context"
	"io"
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/attach"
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
	Control() (Manager, error)
}

// Attachment is the address of a container on a network of the cluster. Package node cannot import package attach.
type Attachment = attach.Attachment

// readObject returns the object that ref names, and the snapshot in which it was found.
func readObject[T cluster.Object](
	ctx context.Context, c Manager, k cluster.Kind, ref string,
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
	c Manager, w http.ResponseWriter, r *http.Request, k cluster.Kind, status int,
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
