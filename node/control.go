package node

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/manager"
	"github.com/miniswarm/miniswarm/manager/engineapi"
)

// control gives the Engine API access to the cluster while this machine is a manager. The embedded manager has most
// methods of engineapi.Manager. The others use m, the components that run on every node of a cluster, and lm, those
// that only a manager runs.
type control struct {
	*manager.Manager
	m  *membership
	lm *localManager
}

// Electing implements engineapi.Elections.
func (n *Node) Electing() bool {
	lm := n.manager()
	return lm != nil && lm.store.Electing()
}

// Control implements engineapi.Local. It returns this machine's manager, or why there is none.
func (n *Node) Control() (engineapi.Manager, error) {
	n.mu.Lock()
	m, local, failed, soon := n.membership, n.local, n.failed, n.becomingManager
	n.mu.Unlock()
	switch {
	case m == nil && local == swarm.LocalNodeStateInactive && soon:
		return nil, apierror.ErrNotReady
	case m == nil && local == swarm.LocalNodeStateInactive:
		return nil, apierror.Unavailable(apierror.NeverInSwarm)
	case local == swarm.LocalNodeStateLocked:
		return nil, apierror.Unavailable(apierror.IsLocked)
	case m == nil || local == swarm.LocalNodeStateError:
		if _, removed := errors.AsType[*agent.RemovedError](failed); removed {
			return nil, apierror.Unavailable("This node is not a swarm manager: %v", failed)
		}
		return nil, apierror.ErrNotReady
	}
	lm, dropped := m.manager(), m.droppedReason()
	switch {
	case lm != nil:
		return control{lm.manager, m, lm}, nil
	case dropped != "":
		return nil, apierror.Unavailable("%s (%s)", apierror.ErrIsWorker, dropped)
	case m.roles.ToManage():
		return nil, apierror.ErrNotReady
	}
	return nil, apierror.ErrIsWorker
}

// Attach implements engineapi.Local.
func (n *Node) Attach(ctx context.Context, req protocol.AttachRequest) (*engineapi.Attachment, error) {
	m := n.current()
	switch {
	case m == nil && n.inCluster():
		return nil, apierror.Unavailable("this node is reconnecting to its cluster: try again in a moment")
	case m == nil:
		return nil, apierror.Unavailable(apierror.NeverInSwarm)
	case m.locked:
		return nil, apierror.Unavailable(apierror.IsLocked)
	}
	at, err := m.agent.Attach(ctx, req)
	if err != nil {
		return nil, err
	}
	return &engineapi.Attachment{
		Network:  at.Network,
		Address:  at.Address,
		Address6: at.Address6,
		Resolver: at.Resolver,
		Done:     at.Done,
	}, nil
}

// SettleAttachments implements engineapi.Local.
func (n *Node) SettleAttachments(ctx context.Context) {
	if m := n.current(); m != nil {
		m.agent.SettleAttachments(ctx)
	}
}

// Leader implements engineapi.Manager. An elected manager counts as the leader only once its loops run: before, it
// has no dispatcher to respond with.
func (c control) Leader() (self bool, nodeID, addr string) {
	self, nodeID, addr = c.Manager.Leader()
	if self && c.Dispatcher() == nil {
		return false, "", ""
	}
	return self, nodeID, addr
}

// Forward implements engineapi.Manager.
func (c control) Forward(nodeID string) http.RoundTripper { return c.m.transports.to(nodeID) }

// Read implements engineapi.Manager.
func (c control) Read(ctx context.Context) (*cluster.Snapshot, error) { return c.lm.store.Read(ctx) }

// Stale implements engineapi.Manager.
func (c control) Stale() (*cluster.Snapshot, time.Duration, bool) { return c.lm.store.Stale() }

// Update implements engineapi.Manager.
func (c control) Update(ctx context.Context, fn func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	return c.lm.store.Update(ctx, fn)
}

// Watch implements engineapi.Manager.
func (c control) Watch() (*cluster.Snapshot, <-chan []cluster.Event, func()) {
	w := c.lm.store.Watch(1024)
	return w.Start, w.Events(), w.Close
}

// IDs implements engineapi.Manager.
func (c control) IDs() cluster.IDs { return c.m.node.ids }

// Members implements engineapi.Manager.
func (c control) Members() []protocol.Member { return c.lm.store.Members() }

// RollCall implements engineapi.Manager.
func (c control) RollCall(ctx context.Context) error { return c.lm.store.RollCall(ctx) }

// LogIndexes implements engineapi.Manager.
func (c control) LogIndexes(ctx context.Context) (map[uint64]uint64, error) {
	return c.lm.store.LogIndexes(ctx)
}

// Images implements engineapi.Manager.
func (c control) Images() *imagestore.Store { return c.lm.images }
