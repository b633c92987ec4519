package engineapi

import (
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/backup/backuplock"
)

// backupLockAPI serves the lock that lets only one full backup run at a time (package backuplock). A backup's turn is
// the time for which it holds the lock.
type backupLockAPI struct{ turn backuplock.Turn }

func showLastBackup(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, snap.LastBackup())
}

func checkBackupRun(run api.BackupRun) error {
	const longestHost = 255
	if run.ID == "" || len(run.Host) > longestHost || strings.ContainsFunc(run.Host, unicode.IsControl) ||
		run.Saved != nil && run.Saved.Took < 0 {
		return apierror.BadRequest("the request needs an ID, a host name, and no negative time; " +
			"use 'miniswarm backup --all'")
	}
	return nil
}

func (b *backupLockAPI) take(c Manager, w http.ResponseWriter, r *http.Request, run api.BackupRun) error {
	if err := checkBackupRun(run); err != nil {
		return err
	}
	// Take the lock before reading the state: the previous holder records its backup before it releases the lock.
	holder := b.turn.Take(run, time.Now())
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, api.BackupTurnResponse{
		Granted: holder.ID == run.ID, Host: holder.Host, Last: snap.LastBackup(), Now: time.Now(),
	})
}

func (b *backupLockAPI) end(c Manager, w http.ResponseWriter, r *http.Request, run api.BackupRun) error {
	if err := checkBackupRun(run); err != nil {
		return err
	}
	defer b.turn.End(run)
	if run.Saved != nil && run.Saved.Lacks == "" {
		_, err := c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
			if snap.Cluster() == nil {
				return nil, errNoCluster
			}
			return backuplock.Record(snap.Cluster(), run.Host, *run.Saved, time.Now()), nil
		})
		if err != nil {
			return err
		}
	}
	return reply(w, http.StatusOK, struct{}{})
}
