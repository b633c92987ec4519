package node

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/raftstore"
)

// backupTimeout is how long a backup waits for a leader.
const backupTimeout = 10 * time.Second

// Backup implements engineapi.Local. It writes an encrypted backup of the cluster's state at a moment after the call.
// Every manager can do it, and no writer has to wait.
func (n *Node) Backup(ctx context.Context, secret string, w io.Writer) error {
	if _, err := n.Control(); err != nil {
		return err
	}
	lm := n.manager()
	if lm == nil { // the role has changed since the line before
		return apierror.ErrNotReady
	}
	s, err := backup.ParseSecret(secret)
	if err != nil {
		return apierror.BadRequest("%v", err)
	}
	readCtx, cancel := withTimeout(ctx, backupTimeout)
	defer cancel()
	export, err := lm.store.Export(readCtx)
	if errors.Is(err, raftstore.ErrStopped) {
		return apierror.Unavailable("no backup was made: this node has just stopped acting as a manager; " +
			"run the command on a running manager")
	}
	if err != nil {
		return apierror.Unavailable("no backup was made: %v. Try again when more than half of the managers run. "+
			"If the others are lost for good, 'miniswarm recover' makes this one the cluster's only manager", err)
	}
	c := export.Snapshot.Cluster()
	if c == nil {
		return apierror.ErrNotReady
	}
	out, err := backup.NewWriter(w, s, backup.Manifest{
		Version:   n.cfg.Version,
		NodeID:    lm.membership.nodeID,
		ClusterID: c.ID,
		Taken:     n.cfg.Now().UTC(),
		Index:     export.Index,
		Term:      export.Term,
		Members:   export.Members,
		Objects:   backup.Count(export.Snapshot),
	})
	if err != nil {
		return err
	}
	if err := export.Write(out.Put); err != nil {
		return err
	}
	n.cfg.Logger.Info("backup written", "index", export.Index)
	return nil
}
