package replicastore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file has the files of one volume, which the package comment lists, and moves its directories.

const (
	dataDir         = "_data"
	hiddenFile      = "miniswarm-hidden"
	recordFile      = "miniswarm-record"
	mountedFile     = "miniswarm-file"
	originalDir     = "miniswarm-original"
	temporaryPrefix = "miniswarm-temporary-"
)

// replicaVolume is the state of one volume. Its methods change directories only while lock is held.
type replicaVolume struct {
	store      *Store
	name, home string
	replica    replica

	maintained sync.Once
	wake       pacing.Signal
	gone       chan struct{} // closed when the store has forgotten the volume
	state      atomic.Int32  // unknown, unwritten or written
	needsCheck atomic.Bool
	shortage   atomic.Pointer[shortage]
	unadopted  atomic.Pointer[failedAdoption]
	starter    string // the task that was last allowed to start; guarded by store.mu

	lock       mutex // guards all fields below
	staged     stagedSeed
	comparison comparison
	failed     failedCopies
	copiedFor  string // the task that has got a complete copy since the daemon's start
}

// record describes a volume that a task on this node has used.
type record struct {
	Target, Stack string
	Scratch       bool
	Handover      handover
}

func readRecord(home string) (r record, err error) {
	err = safefile.ReadJSON(filepath.Join(home, recordFile), &r)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	r.Scratch = r.Scratch && replicadata.IsScratch(r.Target) // an earlier release may have taken data for a cache
	return r, err
}

func (v *replicaVolume) save(r record) error {
	return safefile.WriteJSON(v.path(recordFile), r)
}

// current returns the directory with the replica's newest data.
func (r record) current(home string) string {
	if h := r.Handover; h.Dir != "" && h.Successor == "" && exists(h.Dir) {
		return h.Dir
	}
	return filepath.Join(home, dataDir)
}

func (r record) labels() map[string]string {
	return map[string]string{replicadata.LabelTarget: r.Target, cluster.LabelStack: r.Stack}
}

func (v *replicaVolume) path(name string) string { return filepath.Join(v.home, name) }

func (v *replicaVolume) temporary() string { return v.path(temporaryPrefix + rand.Text()) }

// task returns a task of the volume's replica, or the zero value.
func (v *replicaVolume) task(id string) Task { return findTask(v.store.tasksOf(v.replica), id) }

func findTask(tasks []Task, id string) Task {
	if i := slices.IndexFunc(tasks, func(t Task) bool { return t.ID == id }); i >= 0 {
		return tasks[i]
	}
	return Task{}
}

// create makes sure that the volume and its record exist.
func (v *replicaVolume) create(ctx context.Context, m replicaMount) (record, error) {
	old, err := readRecord(v.home)
	if err != nil {
		return old, err
	}
	r := record{m.target, m.task.ServiceAnnotations.Labels[cluster.LabelStack], m.isScratch(), old.Handover}
	if !exists(v.home) { // hide it before the engine can list it
		v.state.Store(unknown)
		if err := errors.Join(os.Mkdir(v.home, 0o701), os.WriteFile(v.path(hiddenFile), nil, 0o600)); err != nil {
			return r, err
		}
		isNew := m.legacyDir == "" && !slices.Contains(replicadata.Paths(m.task), m.target) // no earlier task had it
		if isNew && m.task.Labels[replicadata.LabelOneOfSeveral] != "" {
			LetExpire(v.home)
		}
	}
	labels := make(map[string]string)
	maps.Copy(labels, m.labels)
	maps.Copy(labels, r.labels())
	have, err := v.store.cfg.Engine.CreateVolume(ctx, v.name, labels)
	switch {
	case err != nil:
		return r, err
	case len(have.Options) > 0, cmp.Or(have.Labels[cluster.LabelStack], r.Stack) != r.Stack:
		return r, fmt.Errorf("volume %s has driver options or belongs to another stack; save its data, and remove it",
			v.name)
	case r == old:
		return r, nil
	}
	return r, errors.Join(v.save(r), safefile.SyncDir(v.store.root))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// move renames a directory durably. to may be an empty directory. A running container keeps its mount.
func (v *replicaVolume) move(ctx context.Context, from, to string) error {
	err := unix.Rename(from, to)
	if err == unix.EXDEV { // 0.7 kept writable files in the daemon's state directory
		copied := v.temporary()
		if err := v.copyTree(ctx, from, copied); err != nil {
			return err
		}
		if err := v.move(ctx, copied, to); err != nil {
			return err
		}
		return v.move(ctx, from, from+".moved") // it is deleted with its task
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return safefile.SyncDir(filepath.Dir(to))
}

// retire takes a directory out of use. With keep, it is set aside as a volume that is named after the task that has
// replaced it. Otherwise it is deleted in the background.
func (v *replicaVolume) retire(ctx context.Context, r record, dir, taskID string, keep bool) error {
	defer v.wake.Send()
	if !exists(dir) {
		return nil
	}
	if !keep || r.Scratch {
		return v.move(ctx, dir, v.temporary())
	}
	name := replicadata.PreviousName(v.name, taskID)
	if taken := filepath.Join(v.store.root, name, dataDir); exists(taken) && !IsEmpty(taken) {
		name += "-" + rand.Text()[:8]
	}
	previous, err := v.store.cfg.Engine.CreateVolume(ctx, name, r.labels())
	if err != nil {
		return err
	}
	defer v.store.cfg.Revealed(name)
	if err := v.move(ctx, dir, previous.Mountpoint); err != nil {
		return err
	}
	// What makes way for an adopted directory is no version of it.
	if isAdopting := r.Handover.Dir != "" && r.Handover.Successor == ""; !isAdopting {
		LetExpire(filepath.Dir(previous.Mountpoint))
	}
	return safefile.SyncDir(v.store.root)
}

// linkFile updates the path from which containers mount an uploaded file. They cannot mount it from the data: an import
// or a container could put a symbolic link there, which the engine would follow to the host's files.
func (v *replicaVolume) linkFile() error {
	file, link := filepath.Join(v.path(dataDir), projectfiles.Root), v.path(mountedFile+".new")
	defer os.Remove(link) // renaming one name of a file to another keeps both
	err := errors.Join(os.RemoveAll(link), os.Link(file, link))
	if err == nil && !isRegular(link) {
		err = errors.New("it is not a regular file")
	}
	if err != nil {
		return fmt.Errorf("volume %s must have the file %q; import an archive with it, or delete the volume "+
			"and its data: %w", v.name, projectfiles.Root, err)
	}
	return os.Rename(link, v.path(mountedFile))
}

func isRegular(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().IsRegular()
}
