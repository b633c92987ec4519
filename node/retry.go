package node

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

// This file restarts a node's membership (the agent, the data plane and any manager) after a failure, inside the
// running daemon.

// A failed membership restarts after minRetryPause. The pause doubles with each further failure, up to maxRetryPause.
// A membership that has run for maxRetryPause resets it.
const (
	minRetryPause = time.Second
	maxRetryPause = 10 * time.Second
)

// retryable reports whether an error may be transient, such as a full disk or a port in use. Only a removal from the
// cluster or the raft group is permanent.
func retryable(err error) bool {
	_, removed := errors.AsType[*agent.RemovedError](err)
	return err != nil && !removed && !errors.Is(err, raftstore.ErrRemoved)
}

// restartAfterFailures restarts the membership whenever it has failed, until ctx ends. Containers and kernel state
// are not affected.
func (n *Node) restartAfterFailures(ctx context.Context) {
	pauses, began := retry.Pauses{Min: minRetryPause, Max: maxRetryPause}, time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.retry:
		}
		if time.Since(began) > maxRetryPause {
			pauses.Reset()
			n.failing.Recovered(time.Now())
		}
		if !retry.Sleep(ctx, pauses.Next()) {
			return
		}
		began = time.Now()
		n.restartAfterFailure(ctx)
	}
}

// restartAfterFailure resumes a membership that has failed. The node may have left the cluster meanwhile.
func (n *Node) restartAfterFailure(ctx context.Context) {
	n.changing.Lock()
	defer n.changing.Unlock()
	n.mu.Lock()
	m, local, failed := n.membership, n.local, n.failed
	n.mu.Unlock()
	if local != swarm.LocalNodeStateError || !retryable(failed) || ctx.Err() != nil {
		return
	}
	// On a full disk the node would come back for a moment, get tasks, and fail again with the next write.
	if errors.Is(failed, syscall.ENOSPC) && raftstore.CheckDiskSpace(n.cfg.StateDir) != nil {
		n.setFailed("waiting for disk space", failed)
		return
	}
	if m != nil {
		n.closeMembership(m)
	}
	n.cfg.Logger.Debug("trying to return to the cluster")
	n.resumeLocked()
}

// setFailed logs and shows why this node takes no part in its cluster. After a transient error, the membership
// restarts.
func (n *Node) setFailed(message string, err error) {
	kind := err.Error()
	if errors.Is(err, identity.ErrClockBehind) {
		kind = identity.ErrClockBehind.Error() // the full text contains the time, so each one would count as new
	}
	if log, lasting := n.failing.Failed(time.Now(), kind); log && !errors.Is(err, errStopping) {
		todo := "if this persists, fix the cause in err; containers keep running, and the daemon retries"
		if !retryable(err) {
			todo = "run 'miniswarm leave --force' here, then join again"
		}
		n.cfg.Logger.Error(message, "err", err, "since", lasting.Round(time.Second), "retry", retryable(err),
			"todo", todo)
	}
	n.setState(swarm.LocalNodeStateError, err)
	if retryable(err) {
		pacing.Send(n.retry)
	}
}
