package volumetransfer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file applies the rule of [replicadata.Expiring] to each node.

const (
	expiryInterval = 20 * time.Second
	expiryTimeout  = 5 * time.Minute
	// earlyExpiryShown is how long an early deletion counts as a problem.
	earlyExpiryShown = 24 * time.Hour
)

// expire runs until ctx ends. Whatever fails is tried again in the next round.
func (c *Coordinator) expire(ctx context.Context) {
	for retry.Sleep(ctx, expiryInterval) {
		if len(replicaVolumes(c.cfg.Store.Snapshot())) == 0 {
			continue
		}
		if err := c.expireOnce(ctx); err != nil && ctx.Err() == nil {
			c.cfg.Logger.Debug("cannot expire outdated volumes", "err", err)
		}
	}
}

func (c *Coordinator) expireOnce(ctx context.Context) error {
	snap, err := c.cfg.Store.Read(ctx) // a former leader must delete nothing
	if err != nil {
		return err
	}
	byNode := make(map[string]*nodeExpiry)
	var calls sync.WaitGroup
	for n := range snap.Nodes() {
		result := &nodeExpiry{}
		byNode[n.ID] = result
		calls.Go(func() { result.unused, result.err = c.expireOn(ctx, snap, n) })
	}
	calls.Wait()
	now := c.cfg.Now()
	if changes := recordExpiries(snap, byNode, now); len(changes) > 0 {
		_, err = c.cfg.Store.Propose(ctx, &cluster.Txn{Time: now, Changes: changes})
	}
	return err
}

// nodeExpiry is the result of [Coordinator.expireOn].
type nodeExpiry struct {
	unused []replicadata.Unused
	err    error
}

// expireOn deletes a node's expired volumes. It returns all that were expiring.
func (c *Coordinator) expireOn(
	ctx context.Context, snap *cluster.Snapshot, n *cluster.Node,
) ([]replicadata.Unused, error) {
	var needed, adopted []string
	var unneeded int
	for _, v := range n.Volumes() {
		switch _, isReplicaVolume := replicadata.Parse(v.Name); {
		case !isReplicaVolume:
		case replicadata.IsAdopted(snap, v.Name):
			adopted = append(adopted, v.Name)
		case isUnneeded(snap, v.Name, n.ID):
			unneeded++
		default:
			needed = append(needed, v.Name)
		}
	}
	if len(needed)+len(adopted)+unneeded == 0 || n.TooOld() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, expiryTimeout)
	defer cancel()
	e, err := c.cfg.Nodes.Expiring(ctx, n.ID, needed, adopted)
	if err != nil {
		return nil, err
	}
	e.Volumes = slices.DeleteFunc(e.Volumes, func(v replicadata.Unused) bool { return !isUnneeded(snap, v.Name, n.ID) })
	for _, v := range e.Expired() {
		if err := c.deleteExpired(ctx, n.ID, v); err != nil {
			c.cfg.Logger.Debug("cannot delete expired volume", "volume", v.Name, "node", n.ID, "err", err)
		}
	}
	return e.Volumes, nil
}

// isUnneeded reports whether no replica and no transfer will use a node's replica volume again.
func isUnneeded(snap *cluster.Snapshot, name, node string) bool {
	v := snap.Volume(name)
	if v != nil && v.Transfer != nil || replicadata.IsAdopted(snap, name) {
		return false
	}
	return v.OutdatedOn(node) || replicadata.IsLeftBehind(snap, name, node)
}

func (c *Coordinator) deleteExpired(ctx context.Context, node string, v replicadata.Unused) error {
	snap, err := c.cfg.Store.Read(ctx) // the calls so far may have taken long
	if err != nil || !isUnneeded(snap, v.Name, node) {
		return err
	}
	if err := c.cfg.Nodes.Expire(ctx, node, v.Name); err != nil {
		return err
	}
	c.cfg.Logger.Info("deleted expired volume", "volume", v.Name, "node", node, "unused", v.For.Round(time.Second))
	if v.For < replicadata.Retention {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.early = append(c.early[max(0, len(c.early)-cluster.MaxNodeVolumes):], EarlyExpiry{node, v, c.cfg.Now()})
	}
	return nil
}

// EarlyExpiry is a volume that was deleted because its node's disk was nearly full.
type EarlyExpiry struct {
	Node string
	replicadata.Unused
	at time.Time
}

// EarlyExpiries returns the recent ones of this manager.
func (c *Coordinator) EarlyExpiries() []EarlyExpiry {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.early = slices.DeleteFunc(c.early, func(e EarlyExpiry) bool { return c.cfg.Now().Sub(e.at) > earlyExpiryShown })
	return slices.Clone(c.early)
}

// replicaVolumes returns the ordered names of the replica volumes that nodes report, or that have a record.
func replicaVolumes(snap *cluster.Snapshot) (names []string) {
	for n := range snap.Nodes() {
		for _, v := range n.Volumes() {
			names = append(names, v.Name)
		}
	}
	for v := range snap.Volumes() {
		names = append(names, v.Name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, ok := replicadata.Parse(name)
		return !ok
	})
}
