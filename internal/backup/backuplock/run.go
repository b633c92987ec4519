package backuplock

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

const (
	// requestTimeout is the timeout of one request, in case the leader has died.
	requestTimeout = 20 * time.Second
	// leaderTimeout is how long a waiting command retries without a response. The machine that it waits for may have
	// been the leader.
	leaderTimeout = 2 * time.Minute
)

// Run is the client of the leader's backup lock, the [Turn], for one run of the backup command. The turn is a lease:
// the run polls until it gets it, and renews it while it saves, so that only one backup runs at a time.
type Run struct {
	api.BackupRun
	// IfOlderThan skips the backup if a recorded one began at most this long before the run. 0 never skips.
	IfOlderThan time.Duration
	// Excludes, if set, reports after the backup whether the command line has left out volumes. Such a backup is
	// recorded only if it is the scheduled one, which is the one with IfOlderThan.
	Excludes func() bool
	// Take and End send [api.BackupTurn] and [api.EndBackupTurn].
	Take func(context.Context, api.BackupRun) (api.BackupTurnResponse, error)
	End  func(context.Context, api.BackupRun) error
	// Messages gets the lines for the user.
	Messages io.Writer
}

// Do waits for the turn, and keeps it while save runs. A backup is recorded if save returns no error.
func (r Run) Do(ctx context.Context, save func() (api.SavedBackup, error)) error {
	needed, err := r.await(ctx)
	if err != nil {
		return err
	}
	if needed {
		err = r.hold(ctx, save)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	if endErr := r.End(ctx, r.BackupRun); endErr != nil && r.Saved != nil { // otherwise the lease ends the turn
		fmt.Fprintf(r.Messages, "Warning: the backup is saved, but the cluster has not recorded it: %v\n", endErr)
	}
	return err
}

func (r *Run) take(ctx context.Context) (api.BackupTurnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return r.Take(ctx, api.BackupRun{ID: r.ID, Host: r.Host})
}

// await returns when the run has the turn, and reports whether a backup is still needed then.
func (r *Run) await(ctx context.Context) (needed bool, _ error) {
	began := time.Now()
	var lastResponse time.Time
	for {
		a, err := r.take(ctx)
		switch {
		case err != nil && time.Since(lastResponse) > leaderTimeout:
			return false, err
		case err != nil:
		case !a.Granted:
			if lastResponse.IsZero() {
				fmt.Fprintf(r.Messages, "Waiting for the backup that %s started...\n", a.Host)
			}
			lastResponse = time.Now()
		case r.IfOlderThan > 0 && a.Now.Sub(a.Last.Taken) <= r.IfOlderThan+time.Since(began) && !a.Last.Taken.After(a.Now):
			fmt.Fprintf(r.Messages, "No backup was made, because the last one is recent enough: %s.\n",
				problems.DescribeBackup(a.Last, a.Now))
			return false, nil
		default:
			return true, nil
		}
		if !retry.Sleep(ctx, AskEvery) {
			return false, context.Cause(ctx)
		}
	}
}

// hold extends the turn while save runs, and notes its result.
func (r *Run) hold(ctx context.Context, save func() (api.SavedBackup, error)) error {
	ctx, stop := context.WithCancel(ctx)
	var extender sync.WaitGroup
	defer extender.Wait()
	defer stop()
	extender.Go(func() {
		for retry.Sleep(ctx, AskEvery) {
			_, _ = r.take(ctx) // a lost turn is no reason to give up a backup
		}
	})
	began := time.Now()
	saved, err := save()
	if err == nil && r.Excludes != nil && r.Excludes() && r.IfOlderThan == 0 {
		fmt.Fprintln(r.Messages, "The cluster does not count this backup, because --exclude-volume leaves data out. "+
			"If it is your scheduled backup, add --if-older-than 4h.")
	} else if err == nil {
		saved.Took = time.Since(began)
		r.Saved = &saved
	}
	return err
}
