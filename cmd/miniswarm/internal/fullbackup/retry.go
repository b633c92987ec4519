package fullbackup

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file lets a full backup (a run) survive a leader change, by retrying its requests and its volume exports.

const (
	// maxAttempts is low, because each attempt pauses containers, and may leave discarded data in the backup.
	maxAttempts = 3
	// reconnectTimeout covers an election, and the 30 s that a new leader gives the nodes to connect.
	reconnectTimeout = 45 * time.Second
	reconnectPoll    = 500 * time.Millisecond
	// anyManager takes the place of a node ID for a request that needs only the leader.
	anyManager = ""
)

// transient reports whether a leader change can have caused an error. The client only sees a connection that ends or
// a node that is unavailable, so a daemon's restart is treated alike.
func transient(err error) bool {
	if refusal, ok := errors.AsType[*daemonclient.RefusalError](err); ok {
		return refusal.Status >= http.StatusInternalServerError
	}
	return err != nil && volumecopy.CodeOf(err) == ""
}

// whenReachable repeats a request during a leader change. A node that stays unreachable delays the backup only once.
func (r *run) whenReachable(ctx context.Context, node string, request func() error) error {
	err := request()
	ctx, cancel := context.WithTimeout(ctx, reconnectTimeout)
	defer cancel()
	for transient(err) && !r.unreachable[node] && retry.Sleep(ctx, reconnectPoll) {
		err = request()
	}
	r.unreachable[node] = r.unreachable[node] || transient(err)
	return err
}

func (r *run) inspectVolume(ctx context.Context, v archive.Volume) (info volumecopy.Info, err error) {
	err = r.whenReachable(ctx, v.NodeID, func() (err error) {
		info, err = daemonclient.Read[volumecopy.Info](ctx, r.cl, api.VolumeContents, nil, v.NodeID, v.Name)
		return err
	})
	return info, err
}

// awaitRetry reports whether an export that has failed may succeed now. If so, it has also waited for the other nodes.
func (r *run) awaitRetry(ctx context.Context, failed *export, all exports) bool {
	if !transient(failed.err) || r.out.Err() != nil {
		return false
	}
	if _, err := r.inspectVolume(ctx, failed.volumes[0]); err != nil {
		return false
	}
	for _, e := range all {
		if e != failed {
			_, _ = r.inspectVolume(ctx, e.volumes[0]) // the next export reports the error
		}
	}
	return true
}
