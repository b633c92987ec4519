package manager

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

// A network attachment puts a container that a person runs, for example with "docker run --network", on an overlay
// network of the cluster. As in Swarm, a task stands for the container, and the orchestrator allocates its address.

const (
	// attachTimeout is how long a container waits for its address, as in Swarm (swarm-semantics.md, 5.6).
	attachTimeout = 20 * time.Second
	// maxAttachBody bounds the size of a request. The names are the longest part.
	maxAttachBody = 64 << 10
	// maxAttachments bounds the attached containers of one node, so that no node can fill the store.
	maxAttachments = 1000
)

// attachError refuses an attachment.
type attachError struct {
	status int
	text   string
}

func (e *attachError) Error() string { return e.text }

// refuseAttach returns an error that Swarm has too, in Swarm's form.
func refuseAttach(status int, code, format string, args ...any) error {
	return &attachError{status, "rpc error: code = " + code + " desc = " + fmt.Sprintf(format, args...)}
}

var attachmentID = regexp.MustCompile(fmt.Sprintf("^[0-9a-z]{%d}$", cluster.IDLength))

// serveAttach attaches a container of the calling node to a network. It responds when the container's address is
// stored. The node receives the address with its tasks. The certificate tells which node calls, so a node can attach
// only its own containers.
func (m *Manager) serveAttach(w http.ResponseWriter, r *http.Request) {
	if m.Dispatcher() == nil {
		m.redirect(w)
		return
	}
	caller, _ := identity.FromContext(r.Context())
	var req protocol.AttachRequest
	rc := http.NewResponseController(w)
	// The deadline is for the body only. While the request waits for an address, there is nothing to read.
	_ = rc.SetReadDeadline(time.Now().Add(bodyTimeout))
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAttachBody)).Decode(&req); err != nil {
		writeError(w, http.StatusBadRequest, "the leader cannot read the request: "+err.Error()+
			"; try again, and if this repeats, check that all nodes run the same version of miniswarm")
		return
	}
	_ = rc.SetReadDeadline(time.Time{})
	ctx, cancel := context.WithTimeout(r.Context(), attachTimeout)
	defer cancel()
	err := m.attach(ctx, caller.NodeID, req)
	var refused *attachError
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.As(err, &refused):
		writeError(w, refused.status, refused.text)
	case errors.As(err, new(*raftstore.ErrNotLeader)):
		m.redirect(w)
	default:
		writeError(w, http.StatusServiceUnavailable, err.Error())
	}
}

// attach creates the task of the container and waits until it has an address. If that fails, the task is removed.
func (m *Manager) attach(ctx context.Context, nodeID string, req protocol.AttachRequest) error {
	watch := m.cfg.Store.Watch(watchBuffer)
	defer func() { watch.Close() }()
	created, err := m.createAttachment(ctx, nodeID, req)
	if err != nil {
		return err
	}
	for {
		t := m.cfg.Store.Snapshot().Task(req.ID)
		switch {
		case t == nil && !created:
			// An earlier request of the node had created the task, and removed it when its connection broke.
			if created, err = m.createAttachment(ctx, nodeID, req); err != nil {
				return err
			}
			continue
		case t == nil:
			return &attachError{http.StatusConflict,
				"the container's address on the network was released before it could be used; try again"}
		case !cluster.Before(t.Status.State, swarm.TaskStateAssigned):
			m.cfg.Logger.Info("container attached to network", "task", t.ID, "node", nodeID, "network", req.Network)
			return nil
		case t.Status.Err != "":
			refused := refuseAttach(http.StatusInternalServerError, "Unavailable", "%s", t.Status.Err)
			return errors.Join(refused, m.removeAttachment(ctx, t.ID))
		}
		select {
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), m.removeAttachment(ctx, t.ID))
		case _, ok := <-watch.Events():
			if !ok {
				if err := watch.Err(); !errors.Is(err, raftstore.ErrLagged) {
					return fmt.Errorf("no address was assigned on network %s: %w", req.Network, err)
				}
				watch = m.cfg.Store.Watch(watchBuffer)
			}
		}
	}
}

// createAttachment stores the task of the container; created is false if the task existed.
func (m *Manager) createAttachment(
	ctx context.Context, nodeID string, req protocol.AttachRequest,
) (created bool, err error) {
	// A write that is given up may still happen, and nobody would remove that task.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), attachTimeout)
	defer cancel()
	_, err = m.cfg.Store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		txn, err := attachmentTxn(snap, nodeID, req)
		created = txn != nil && snap.Task(req.ID) == nil
		return txn, err
	})
	return created, err
}

// removeAttachment removes a task that has no address, unless it was given one meanwhile.
func (m *Manager) removeAttachment(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), bodyTimeout)
	defer cancel()
	_, err := m.cfg.Store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		t := snap.Task(id)
		if t == nil || !cluster.Before(t.Status.State, swarm.TaskStateAssigned) {
			return nil, nil
		}
		return &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.RemoveSeen(t)}}, nil
	})
	if errors.Is(err, cluster.ErrNotExist) {
		return nil
	}
	return err
}

// attachmentTxn returns the transaction that creates the task of an attachment. If the node's task exists, it only
// sets the names: a further container of the node has asked for the same address.
func attachmentTxn(snap *cluster.Snapshot, nodeID string, req protocol.AttachRequest) (*cluster.Txn, error) {
	if !attachmentID.MatchString(req.ID) {
		return nil, &attachError{http.StatusBadRequest, fmt.Sprintf(
			"internal error in miniswarm: attachment id %q must have %d characters, each 0-9 or a-z; report this bug",
			req.ID, cluster.IDLength)}
	}
	if _, err := netip.ParseAddr(req.Address); req.Address != "" && err != nil {
		return nil, &attachError{http.StatusBadRequest, fmt.Sprintf("invalid IP address %q", req.Address)}
	}
	if snap.Node(nodeID) == nil {
		return nil, refuseAttach(http.StatusNotFound, "NotFound", "node %s is not part of this swarm", nodeID)
	}
	if t := snap.Task(req.ID); t != nil {
		if t.NodeID != nodeID || !t.Attachment() {
			return nil, &attachError{http.StatusConflict,
				"internal error in miniswarm: attachment id " + req.ID + " is in use; report this bug"}
		}
		return renameAttachment(t, req.Names), nil
	}
	n, err := attachableNetwork(snap, req.Network)
	if err != nil {
		return nil, err
	}
	if six, _ := netip.ParseAddr(req.Address); six.Is6() {
		subnets := dualstack.Of(&n.Network)
		if !subnets.V6.IsValid() {
			return nil, &attachError{http.StatusBadRequest, fmt.Sprintf(
				"the network has no IPv6 subnet; leave out the address %s", six)}
		}
		four := subnets.To4(six)
		if !four.IsValid() {
			return nil, &attachError{http.StatusBadRequest, fmt.Sprintf(
				"cannot use the address %s: choose one of the first %d addresses of the network's IPv6 subnet %s",
				six, int64(1)<<(32-subnets.V4.Bits()), subnets.V6)}
		}
		req.Address = four.String()
	}
	attached := 0
	for t := range snap.TasksOfNode(nodeID) {
		if t.Attachment() && !cluster.Terminal(t.Status.State) {
			attached++
		}
	}
	if attached >= maxAttachments {
		return nil, &attachError{http.StatusTooManyRequests, fmt.Sprintf(
			"this node already has %d containers attached to cluster networks, which is the limit; "+
				"stop one of them, or use another node", attached)}
	}
	now := time.Now()
	t := &cluster.Task{}
	t.ID, t.NodeID, t.DesiredState = req.ID, nodeID, swarm.TaskStateRunning
	t.Status = swarm.TaskStatus{Timestamp: now, State: swarm.TaskStateNew, Message: "created"}
	network := swarm.NetworkAttachmentConfig{Target: n.ID, Aliases: req.Names}
	if req.Address != "" {
		network.DriverOpts = map[string]string{cluster.OptionAddress: req.Address}
	}
	t.Spec = swarm.TaskSpec{
		Runtime:               swarm.RuntimeNetworkAttachment,
		NetworkAttachmentSpec: &swarm.NetworkAttachmentSpec{ContainerID: req.ContainerID},
		Networks:              []swarm.NetworkAttachmentConfig{network},
	}
	return &cluster.Txn{
		Time:    now,
		Guards:  []cluster.Guard{{Kind: cluster.KindNetwork, Index: snap.Modified(cluster.KindNetwork)}},
		Changes: []cluster.Change{cluster.CreateOf(t)},
	}, nil
}

// renameAttachment returns the transaction that gives an attachment these names, or nil if it has them.
func renameAttachment(t *cluster.Task, names []string) *cluster.Txn {
	if len(t.Spec.Networks) != 1 || slices.Equal(t.Spec.Networks[0].Aliases, names) {
		return nil
	}
	next := *t
	next.Spec.Networks = slices.Clone(t.Spec.Networks)
	next.Spec.Networks[0].Aliases = names
	return &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.UpdateOf(&next)}}
}

// attachableNetwork returns the network with this id, name or beginning of an id, if people may attach containers to
// it.
func attachableNetwork(snap *cluster.Snapshot, ref string) (*cluster.Network, error) {
	found := snap.Matches(cluster.KindNetwork, ref)
	if len(found) == 0 {
		return nil, refuseAttach(http.StatusNotFound, "NotFound", "network %s not found", ref)
	}
	if len(found) > 1 {
		return nil, refuseAttach(http.StatusBadRequest, "InvalidArgument",
			"network %s is ambiguous (%d matches found)", ref, len(found))
	}
	n := found[0].(*cluster.Network)
	if !n.Spec.Attachable {
		return nil, refuseAttach(http.StatusForbidden, "PermissionDenied",
			"network %s not manually attachable", n.Spec.Name)
	}
	return n, nil
}
