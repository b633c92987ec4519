package recovery

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// This file reads the data from which a cluster that has lost its managers is recovered: a backup, or this machine's
// own Raft log. Either yields a raftstore.Salvaged, the cluster's objects and the list of managers.

// NoLog is the response to a request to recover from the disk of a worker. The cluster may have no manager left to go
// to.
const NoLog = "This node is a worker, so its disk has no copy of the cluster. " +
	"Run this command on a remaining manager, or use a backup: miniswarm recover --from FILE"

// NotBegun begins the errors of a recovery that has written nothing.
const NotBegun = "cannot recover, and this machine's data is unchanged: "

// Unchanged returns the error of a recovery that has written nothing. A refusal stays as it is.
func Unchanged(err error) error {
	if refused, ok := errors.AsType[*apierror.Error](err); ok {
		return refused
	}
	return fmt.Errorf(NotBegun+"%w", err)
}

// Source is the data from which a cluster is recovered.
type Source struct {
	// Backup describes the backup, nil if the data are from this machine's own disk.
	Backup   *backup.Manifest
	Salvaged *raftstore.Salvaged
	// full is nil unless the source is a backup of 'backup --all'.
	full *fullBackup
}

// ReadBackup reads a backup to its end, so that nothing of a damaged backup is used. Errors name the offset.
func ReadBackup(r io.Reader, secret backup.Secret) (*Source, error) {
	m, s, err := backup.Read(r, secret)
	if err != nil {
		return nil, err
	}
	return &Source{Backup: m, Salvaged: s}, nil
}

// readDisk reads the raft log of this machine. member says that the machine has a state.json.
func readDisk(dir string, member bool, keys *datakeys.Store, logger *slog.Logger) (*Source, error) {
	raftDir := filepath.Join(dir, statedir.RaftDir)
	switch hasLog := raftstore.Exists(raftDir); {
	case !hasLog && !member:
		return nil, apierror.Unavailable("%s, so there is nothing to recover from its disk. "+
			"Use a backup: miniswarm recover --from FILE", apierror.NotInSwarm)
	case !hasLog:
		return nil, apierror.Unavailable(NoLog)
	}
	key, older, err := DiskKeys(keys)
	if err != nil {
		return nil, err
	}
	s, err := raftstore.Salvage(raftDir, key, logger, older...)
	if err != nil {
		return nil, err
	}
	return &Source{Salvaged: s}, nil
}

// DiskKeys returns the data keys of this machine's log, and creates the first one if there is none. It refuses a
// locked manager, which has to be unlocked first.
func DiskKeys(keys *datakeys.Store) (newest []byte, older [][]byte, err error) {
	if !keys.Loaded() {
		err = keys.Load(nil)
	}
	if err == nil {
		newest, older, err = keys.Keys()
	}
	if errors.Is(err, datakeys.ErrLocked) {
		return nil, nil, apierror.Unavailable(apierror.IsLocked)
	}
	return newest, older, err
}
