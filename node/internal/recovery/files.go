package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// A recovery replaces several files of the state directory atomically. It writes the new files to newDir, and commits
// them by renaming newDir to readyDir. A crash before the commit leaves everything as it was. After a later crash,
// [Finish] moves the remaining files into place.
const (
	readyDir = "recovery"
	newDir   = readyDir + ".new"
	// formerSuffix marks the raft log that the latest recovery has replaced. A backup may be older than that log.
	formerSuffix = ".former"
)

// Names returns what recoveries leave in the state directory.
func Names() []string {
	return []string{statedir.RaftDir + formerSuffix, FormerManagerDir, readyDir, newDir, reportFile}
}

// replacedNames are the files and directories that a recovery may replace, in this order. Package identity keeps its
// files in certificates.
var replacedNames = []string{statedir.RaftDir, statedir.DataKeysFile, "certificates", statedir.StateFile}

// Unfinished reports whether a recovery was interrupted after it had committed its files.
func Unfinished(stateDir string) bool { return statedir.Exists(filepath.Join(stateDir, readyDir)) }

// Write puts the recovered cluster on disk, all of it or nothing. This machine's manager must have ended.
func (m *Machine) Write(p *Plan) error {
	dir, err := createNewDir(m.StateDir)
	if err != nil {
		return err
	}
	if err := m.writeFiles(p, dir); err != nil {
		return err
	}
	if p.Report.NewNode { // the tasks that another node has left are not this node's
		if err := os.RemoveAll(filepath.Join(m.StateDir, statedir.AgentDir)); err != nil {
			return err
		}
	}
	if p.full != nil {
		if err := p.full.images.Commit(); err != nil {
			return fmt.Errorf("cannot move the backup's images into place: %w", err)
		}
	}
	if p.Report.All != nil {
		if err := saveReport(m.StateDir, &p.Report); err != nil {
			return err
		}
	}
	if p.newKeys {
		m.Keys.Unload()
	}
	if err := commit(m.StateDir); err != nil {
		return err
	}
	if err := Finish(m.StateDir); err != nil || !p.newKeys {
		return err
	}
	return m.Keys.Load(p.unlockKey())
}

// unlockKey returns the unlock key of the recovered cluster, nil without autolock.
func (p *Plan) unlockKey() identity.UnlockKey {
	return p.salvaged.State.Snapshot().Cluster().UnlockKeys
}

func createNewDir(stateDir string) (string, error) {
	dir := filepath.Join(stateDir, newDir)
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return "", fmt.Errorf("cannot create the files of the recovered cluster: %w", err)
	}
	return dir, nil
}

// writeFiles writes the files of the recovered cluster to dir.
func (m *Machine) writeFiles(p *Plan, dir string) error {
	keys := m.Keys
	if p.newKeys {
		// In a cluster with autolock, nothing may be encrypted with a key that was on disk unsealed.
		keys = datakeys.New(dir)
		keys.LockFirst(p.unlockKey())
	}
	key, _, err := keys.Keys()
	if err == nil && p.Report.Backup != nil {
		err = keys.ResetVersion()
	}
	if err != nil {
		return err
	}
	raftDir := filepath.Join(dir, statedir.RaftDir)
	if err := raftstore.CreateGroup(raftDir, key, p.Report.ClusterID, p.self, p.salvaged, m.Logger); err != nil {
		return err
	}
	if p.credentials != nil {
		store, err := identity.NewStore(identity.StoreConfig{Dir: dir, Sealer: keys})
		if err == nil {
			err = store.Save(p.credentials)
		}
		if err != nil {
			return err
		}
	}
	return p.state.Save(dir)
}

// commit renames newDir to readyDir, which makes the recovery take effect.
func commit(stateDir string) error {
	from, to := filepath.Join(stateDir, newDir), filepath.Join(stateDir, readyDir)
	if err := statedir.SyncParent(filepath.Join(from, "any")); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return fmt.Errorf("cannot mark the files of the recovered cluster as complete: %w", err)
	}
	return statedir.SyncParent(to)
}

// Finish completes a recovery that was interrupted after its commit, and removes the files of an uncommitted recovery.
// A daemon calls it before it reads its state.
func Finish(stateDir string) error {
	if err := os.RemoveAll(filepath.Join(stateDir, newDir)); err != nil {
		return fmt.Errorf("cannot remove the files of an unfinished recovery: %w", err)
	}
	dir := filepath.Join(stateDir, readyDir)
	if !statedir.Exists(dir) {
		return nil
	}
	for _, name := range replacedNames {
		if err := replace(stateDir, name); err != nil {
			return fmt.Errorf("cannot move the files of the recovered cluster into place: %w", err)
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("cannot remove the recovery's temporary directory: %w", err)
	}
	return statedir.SyncParent(dir)
}

// replace moves one file or directory into place. It may be repeated after a crash at any point.
func replace(stateDir, name string) error {
	from, to := filepath.Join(stateDir, readyDir, name), filepath.Join(stateDir, name)
	if !statedir.Exists(from) {
		return nil // the recovery does not replace it, or has done so before
	}
	remove := os.RemoveAll
	switch name {
	case statedir.RaftDir:
		remove = keepAsFormer
	case statedir.DataKeysFile: // it is replaced only if it cannot be used
		remove = setAside
	case statedir.StateFile:
		if _, err := statedir.Load(stateDir); err != nil {
			remove = setAside
		}
	}
	if err := remove(to); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(statedir.SyncParent(from), statedir.SyncParent(to))
}

// KeepFormerLog moves the raft log out of the way as a recovery does, and returns its new path. The data keys are not
// copied, because autolock would not protect the copy.
func KeepFormerLog(stateDir string) (string, error) {
	path := filepath.Join(stateDir, statedir.RaftDir)
	return path + formerSuffix, keepAsFormer(path)
}

// keepAsFormer renames the replaced raft log, so that a person can still read it. The log that an earlier recovery
// has replaced is set aside: it may be the only one with the newest data.
func keepAsFormer(path string) error {
	if !statedir.Exists(path) {
		return nil
	}
	if err := setAside(path + formerSuffix); err != nil {
		return err
	}
	if err := os.Rename(path, path+formerSuffix); err != nil {
		return err
	}
	return statedir.SyncParent(path)
}
