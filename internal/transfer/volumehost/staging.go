package volumehost

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file manages a node's staging area for volume transfers. A copy stays there until it is activated: renamed to
// become the Docker volume. A JSON record beside each copy says whether it is complete.

// place is the directory with all that a node keeps for one volume's name, beside the volume:
//
//	incoming/, incoming.json   what a transfer or import has brought
//	external                   a link to where incoming/ and spare/ are instead, on the file system of a host path
//	spare/, spare.json         the standby copy
//	journal/                   changes of the standby copy that are not applied yet
//	activation.json            the last activation
//	origin.json                the origin that the volume has inherited
//	arrival.json               what an activation has put at a host path
//	unclaimed                  the volume comes from a backup, and no cluster has run on the machine since
//	export-*/                  copies for exports that run
//
// A directory without its record is garbage. The empty place has nothing, and stands for a disk that cannot be seen.
type place string

// stagingDir is a directory of a place that has a record.
type stagingDir string

const (
	incoming stagingDir = "incoming"
	standby  stagingDir = "spare" // the standby copy keeps its earlier name on disk

	journalDir     = "journal"
	externalLink   = "external"
	externalPrefix = ".miniswarm-move-"
	arrivalFile    = "arrival.json"
	asideDir       = "aside"
	exportPrefix   = "export-"
	activationFile = "activation.json"
	originFile     = "origin.json"
	unclaimedFile  = "unclaimed"
)

// record describes a staging directory.
type record struct {
	volumecopy.Copy
	Labels map[string]string `json:",omitempty"`
	// Host is the path that the files are for, if any.
	// Stored by 0.7: a record that has only Directory.
	Host      volumecopy.HostPath `json:",omitzero"`
	Directory string              `json:",omitempty"`
	// Ancestors and MayExpire are those of the source, see [volumecopy.Info].
	Ancestors []treecopy.Fingerprint `json:",omitempty"`
	MayExpire bool                   `json:",omitempty"`
	// Whole says that the files are verified and durable.
	Whole bool
	// Import says that the staging directory is of no use after its conversation.
	Import bool `json:",omitempty"`
}

func (s stagingDir) file() string { return string(s) + ".json" }

func (p place) path(name string) string {
	if name == string(incoming) || name == string(standby) || name == asideDir { // renamed to and from the volume
		if external := p.external(); external != "" {
			return filepath.Join(external, name)
		}
	}
	return filepath.Join(string(p), name)
}

func (p place) dir(s stagingDir) string { return p.path(string(s)) }

// read decodes a file. It is no error if there is none.
func (p place) read(name string, into any) (found bool, err error) {
	if p == "" {
		return false, nil
	}
	err = safefile.ReadJSON(p.path(name), into)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (p place) record(s stagingDir) (r record, ok bool) {
	ok, _ = p.read(s.file(), &r)
	r.Whole = r.Whole && p.has(string(s)) // the disk of a host path may be gone
	return r, ok
}

// write replaces a file durably.
func (p place) write(name string, content any) error {
	return safefile.WriteJSON(p.path(name), content)
}

// remove deletes a file durably, if it exists.
func (p place) remove(name string) error {
	if !p.has(name) {
		return nil
	}
	if err := os.Remove(p.path(name)); err != nil {
		return err
	}
	return safefile.SyncDir(string(p))
}

func (p place) has(name string) bool {
	_, err := os.Lstat(p.path(name))
	return p != "" && !errors.Is(err, fs.ErrNotExist)
}

// clear empties a staging directory. The record goes first, so that half of the files are never taken for a copy.
func (p place) clear(s stagingDir) error {
	if err := p.remove(s.file()); err != nil || p == "" {
		return err
	}
	if s == standby {
		if err := os.RemoveAll(p.path(journalDir)); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(p.dir(s)); err != nil || p.external() == "" {
		return err
	}
	if p.has(incoming.file()) || p.has(standby.file()) {
		return nil
	}
	if err := os.Remove(p.external()); errors.Is(err, unix.ENOTEMPTY) {
		return nil // it goes with the other staging directory
	} else if err != nil && !missing(p.external()) {
		return err
	}
	return p.remove(externalLink)
}

// external returns the directory that stageIn has made, or "".
func (p place) external() (dir string) {
	if p != "" {
		dir, _ = os.Readlink(filepath.Join(string(p), externalLink))
	}
	return dir
}

// stageIn puts the copies into a new directory in parent, until they are cleared. The link comes first, so that a crash
// leaves nothing that cannot be found.
func (p place) stageIn(parent string) error {
	if p.external() != "" && p.has(string(standby)) {
		return nil
	}
	if err := p.clear(standby); err != nil { // somebody has deleted its files
		return err
	}
	dir := filepath.Join(parent, externalPrefix+rand.Text())
	if err := safefile.MkdirAll(string(p), 0o700); err != nil {
		return err
	}
	if err := errors.Join(os.Symlink(dir, p.path(externalLink)), safefile.SyncDir(string(p))); err != nil {
		return err
	}
	if err := safefile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	// The files must not inherit the parent's group or default ACL, which it usually lacks.
	_ = unix.Lremovexattr(dir, "system.posix_acl_default")
	return os.Chmod(dir, 0o700)
}
