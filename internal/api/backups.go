package api

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// The routes by which a full backup ('backup --all') takes and releases the backup lock, and reports what it saved.
const (
	LastBackup    Route = "GET /miniswarm/backup/last"  // cluster.Backup
	BackupTurn    Route = "POST /miniswarm/backup/turn" // BackupRun; BackupTurnResponse
	EndBackupTurn Route = "POST /miniswarm/backup/end"  // BackupRun
)

// BackupRun is one run of the command.
type BackupRun struct {
	// ID is different for each run, and Host is the name of its machine.
	ID, Host string
	// Saved is set at the end of a run whose backup has all named volumes.
	Saved *SavedBackup `json:",omitempty"`
}

// SavedBackup has a duration and no time, because the command's clock may differ from the leader's.
type SavedBackup struct {
	Took    time.Duration
	Bytes   int64
	Volumes int
	// Lacks is set by a command from before 0.11, for an incomplete backup that it has kept. That is not recorded.
	Lacks string `json:",omitempty"`
}

// BackupTurnResponse says whether the run may make its backup now.
type BackupTurnResponse struct {
	Granted bool
	// Host is the machine that holds the lock.
	Host string
	Last cluster.Backup
	// Now is the leader's time.
	Now time.Time
}
