package dispatcher

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/volume/volumehistory"
)

// adoptVolumeHistory records what a node knows of its volumes and the cluster does not. Only then may the node be sent
// the cluster's version, which replaces its own.
func (s *session) adoptVolumeHistory(ctx context.Context, h *protocol.Hello) error {
	// While an old manager blocks changes, the session must go on, or the node would become Down. A later hello adopts.
	for h.VolumeHistory != nil && !s.historyAdopted.Load() && s.d.cfg.Store.Snapshot().CheckMinFeatureLevel() == nil {
		var err error
		n, now := &cluster.Node{DataAddr: s.addr}, time.Now()
		n.ID, n.Description = s.nodeID, h.Description
		changes := volumehistory.Adopt(s.d.cfg.Store.Snapshot(), n, *h.VolumeHistory, now)
		if len(changes) > 0 {
			_, err = s.d.cfg.Store.Propose(ctx, &cluster.Txn{Time: now, Changes: changes})
		}
		if err != nil && !cluster.Retryable(err) {
			return fmt.Errorf("cannot record where the volumes of node %s are: %w", s.nodeID, err)
		}
		s.historyAdopted.Store(err == nil)
		s.wakeWriter()
	}
	return nil
}

// sentVolumeHistory is the history that a node was sent, and the state that it came from.
type sentVolumeHistory struct {
	history *protocol.VolumeHistory
	indexes [3]uint64
}

// difference returns a node's history, or nil if it has been sent it.
func (s *sentVolumeHistory) difference(snap *cluster.Snapshot, n *cluster.Node) *protocol.VolumeHistory {
	indexes := [3]uint64{snap.Modified(cluster.KindVolume), snap.Modified(cluster.KindCluster), n.Version.Index}
	if s.indexes == indexes {
		return nil
	}
	s.indexes = indexes
	h := new(volumehistory.Of(snap, n))
	if reflect.DeepEqual(h, s.history) {
		return nil
	}
	s.history = h
	return h
}
