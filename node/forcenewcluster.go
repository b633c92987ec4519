package node

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// forceNewCluster implements 'init --force-new-cluster': it recovers the cluster from this manager's disk, with this
// machine as its only manager (recover.go). The cluster keeps its own settings, except that autolock is turned on if
// the request asks for that.
func (n *Node) forceNewCluster(ctx context.Context, req swarm.InitRequest) (nodeID string, err error) {
	if !hasLog(n.cfg.StateDir) {
		return "", apierror.ErrIsWorker
	}
	report, err := n.recoverLocked(ctx, backup.RecoverRequest{
		ListenAddr:    req.ListenAddr,
		AdvertiseAddr: req.AdvertiseAddr,
		DataPathAddr:  req.DataPathAddr,
	}, nil)
	if err != nil {
		return "", err
	}
	if req.AutoLockManagers {
		n.current().awaitReady(ctx) // the stored description may be of a release that blocks changes
		if err := turnOnAutolock(ctx, n.manager()); err != nil {
			return "", fmt.Errorf("the cluster is recovered, but may not be locked: %w; "+
				"run 'miniswarm update --autolock=true', then 'miniswarm unlock-key'", err)
		}
	}
	return report.NodeID, nil
}

// turnOnAutolock gives the cluster an unlock key unless it has one, and uses it to seal (encrypt) the data keys, which
// encrypt this manager's Raft log.
func turnOnAutolock(ctx context.Context, lm *localManager) error {
	if lm == nil {
		return apierror.Unavailable("its manager has stopped")
	}
	key, err := identity.NewUnlockKey(nil)
	if err != nil {
		return err
	}
	_, err = lm.store.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		c := *snap.Cluster()
		if len(c.UnlockKeys) > 0 {
			return &cluster.Txn{}, nil
		}
		c.UnlockKeys, c.Spec.EncryptionConfig.AutoLockManagers = key, true
		return &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.UpdateOf(&c)}}, nil
	})
	if err != nil {
		return err
	}
	c := lm.store.Snapshot().Cluster()
	_, err = lm.membership.node.keys.Follow(c.UnlockKeys, c.Version.Index) // followUnlockKey does the rest
	return err
}
