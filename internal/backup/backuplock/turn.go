// Package backuplock serializes a cluster's backups, and records the last backup. So every manager may run the
// timer for nightly backups: the first command saves, and the others wait and then find that nothing is left to do, or
// take over.
//
// The turn is the lock that a backup command holds, as a lease that it must renew. It is in the leader's memory only. A
// new leader gives it to whoever asks first, which at worst makes a second backup.
package backuplock

import (
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

const (
	// AskEvery is how often a command asks, both to get the turn and to keep it.
	AskEvery = 2 * time.Second
	// Lease is how long the turn outlasts a command that was killed, or its machine.
	Lease = 15 * time.Second
)

// Turn says which run of the command may make a backup. The zero Turn is free.
type Turn struct {
	mu     sync.Mutex
	holder api.BackupRun
	until  time.Time
}

// Take gives the turn to the run, or extends it, unless another run has it. It returns the run that has it then.
func (t *Turn) Take(run api.BackupRun, now time.Time) api.BackupRun {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holder.ID == run.ID || !now.Before(t.until) {
		t.holder, t.until = run, now.Add(Lease)
	}
	return t.holder
}

// End frees the turn if the run has it.
func (t *Turn) End(run api.BackupRun) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holder.ID == run.ID {
		t.until = time.Time{}
	}
}

// Record returns the change that makes a run's backup the last one.
func Record(c *cluster.Cluster, host string, saved api.SavedBackup, now time.Time) *cluster.Txn {
	next := *c
	next.LastBackup = cluster.Backup{
		Taken: now.Add(-saved.Took).UTC(), Host: host, Bytes: saved.Bytes, Volumes: saved.Volumes,
	}
	return &cluster.Txn{Time: now, Changes: []cluster.Change{cluster.UpdateOf(&next)}}
}
