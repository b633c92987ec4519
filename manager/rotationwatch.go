package manager

import (
	"bytes"
	"context"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
	"github.com/miniswarm/miniswarm/manager/identity"
)

const (
	// rotationPoll is how often the leader checks whether a rotation of the root CA is complete. Without a rotation, a
	// check is two comparisons.
	rotationPoll = pacing.BaseBeat
	// rotationReminder is how often nodes without a certificate of the new root are told to request one.
	rotationReminder = 10 * time.Second
	// rotationWarning is how long a rotation may take before the log names the missing nodes.
	rotationWarning = time.Minute
)

// rotation is the leader's state while it waits for the nodes during a rotation of the root CA.
type rotation struct {
	root     []byte // the new root in PEM; nil if there is no rotation
	began    time.Time
	warned   bool
	reminded time.Time
	modified [2]uint64 // log indexes of the last change of a node and of the cluster, at the last check
}

// watchRotation completes a rotation of the root CA when every node has a certificate of the new root. ConfigureCA
// begins a rotation and the dispatcher tells the nodes. watchRotation only waits, so that a new leader continues a
// rotation of the last one.
func (m *Manager) watchRotation(ctx context.Context, d *dispatcher.Dispatcher) error {
	var r rotation
	var failure pacing.Failure
	for pacing.WaitForBeat(ctx, rotationPoll) {
		if err := m.checkRotation(ctx, d, &r); err == nil {
			failure.Recovered(time.Now())
		} else if log, lasting := failure.Failed(time.Now(), ""); log && ctx.Err() == nil {
			m.cfg.Logger.Warn("cannot finish root CA rotation; retrying",
				"since", lasting.Round(time.Second), "err", err,
				"todo", "if this persists, run 'miniswarm doctor' on this manager")
		}
	}
	return context.Cause(ctx)
}

// checkRotation completes the rotation if no node is missing. Otherwise it reminds the missing nodes.
func (m *Manager) checkRotation(ctx context.Context, d *dispatcher.Dispatcher, r *rotation) error {
	snap := m.cfg.Store.Snapshot()
	c := snap.Cluster()
	if c == nil || c.Rotation == nil {
		*r = rotation{}
		return nil
	}
	now := time.Now()
	if !bytes.Equal(r.root, c.Rotation.RootCA) {
		*r = rotation{root: c.Rotation.RootCA, began: now, reminded: now}
		m.cfg.Logger.Info("root CA rotation started", "nodes", len(identity.Outstanding(snap)))
	}
	modified := [2]uint64{snap.Modified(cluster.KindNode), snap.Modified(cluster.KindCluster)}
	if modified == r.modified && now.Sub(r.reminded) < rotationReminder {
		return nil
	}
	r.modified = modified
	missing := identity.Outstanding(snap)
	if len(missing) == 0 {
		return m.completeRotation(ctx, r.root)
	}
	if now.Sub(r.reminded) >= rotationReminder {
		r.reminded = now
		d.RemindOfTrust(missing)
	}
	if !r.warned && now.Sub(r.began) >= rotationWarning {
		r.warned = true
		m.cfg.Logger.Warn("root CA rotation waits for nodes", "nodes", missing,
			"todo", "they must renew their certificates: run 'miniswarm doctor' on them, "+
				"or remove lost ones with 'miniswarm node rm'")
	}
	return nil
}

// completeRotation replaces the old root, if the cluster still rotates to root and no node is missing.
func (m *Manager) completeRotation(ctx context.Context, root []byte) error {
	completed := false
	_, err := m.cfg.Store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		completed = false
		c := snap.Cluster()
		if c == nil || c.Rotation == nil || !bytes.Equal(c.Rotation.RootCA, root) || len(identity.Outstanding(snap)) > 0 {
			return &cluster.Txn{}, nil
		}
		next, err := m.authority.Complete(c)
		if err != nil {
			return nil, err
		}
		completed = true
		// The precondition fails the transaction if a node joins at the same moment: the rotation has to wait for it.
		guards := []cluster.Guard{{Kind: cluster.KindNode, Index: snap.Modified(cluster.KindNode)}}
		return &cluster.Txn{Time: time.Now(), Guards: guards, Changes: []cluster.Change{cluster.UpdateOf(next)}}, nil
	})
	if err != nil {
		return err
	}
	if completed {
		m.cfg.Logger.Info("root CA rotated; join tokens changed")
	}
	return nil
}
