package volumehost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// Activation is the last step of a move, import or restore: a rename turns the staged copy into the Docker volume. A
// [place] is the node's directory for one volume's staged copies (incoming and standby) and their records. A
// [conversation] is the handling of one connection from the leader.

// engineLimit limits calls to the engine that must not end with their request.
const engineLimit = 30 * time.Second

// activation is written before a staging directory is exchanged with the volume's directory. After a crash the
// inode tells whether that has happened.
type activation struct {
	ID    string
	Slot  stagingDir
	Inode uint64
	// Origin, Ancestors and MayExpire are what the volume inherits.
	Origin    string                 `json:",omitempty"`
	Ancestors []treecopy.Fingerprint `json:",omitempty"`
	MayExpire bool                   `json:",omitempty"`
	// Directory is the host path that the files are for, or empty. File is the name of its staged file, if it is one.
	Directory, File string `json:",omitempty"`
	// Kept is where the path's files go, if they must not be deleted. KeptVolume is the same for other volumes.
	Kept, KeptVolume string `json:",omitempty"`
	// Fills says that the staged files move into Directory one by one. That is never undone.
	Fills bool `json:",omitempty"`
	// Created says that the engine had no such volume before.
	Created bool
	Done    bool
}

func (a activation) staged(p place) string { return filepath.Join(p.dir(a.Slot), a.File) }

func (p place) activated(id string) bool {
	var a activation
	found, _ := p.read(activationFile, &a)
	return found && a.Done && a.ID == id
}

func inode(path string) (uint64, error) {
	st, err := os.Lstat(path)
	if err != nil {
		return 0, err
	}
	return st.Sys().(*syscall.Stat_t).Ino, nil
}

// checkTarget refuses a volume that must not be replaced now.
func (c *conversation) checkTarget(ctx context.Context, v volume) error {
	if err := c.checkReplaceable(ctx, v); err != nil {
		return err
	}
	if err := c.checkUnused(ctx, v); err != nil || !v.exists {
		return err
	}
	if err := v.checkUnmounted(); err != nil {
		return err
	}
	if v.host.Path != "" && isVacant(v.dir) {
		return nil
	}
	c.wasDisposable = c.isDisposable(ctx, v)
	return c.checkEmpty(v.dir)
}

func (c *conversation) checkEmpty(dir string) error {
	empty, err := isEmpty(dir)
	mayReplace := c.req.Replace || c.wasDisposable
	if err == nil && !empty && !mayReplace {
		return volumecopy.Refuse(volumecopy.HasData, "the node's volume %s has data, which would be lost", c.req.Volume)
	}
	return err
}

// activate makes a complete staging directory the volume. What it had is set aside, or left as garbage.
func (c *conversation) activate() error {
	if c.place.activated(c.req.ID) {
		return nil
	}
	s := incoming
	if c.req.FromCopy {
		s = standby
	}
	r, _ := c.place.record(s)
	if !r.Whole || s == incoming && r.ID != c.req.ID {
		return volumecopy.Refuse(volumecopy.NotWhole, "the node has no complete copy of volume %s", c.req.Volume)
	}
	if s == standby {
		if err := c.recoverStandby(c.ctx, c.disk, c.place); err != nil {
			return err
		}
	}
	if r.Host.Path == "" && r.Directory != "" { // Stored by 0.7, which moved only directories that it had created
		r.Host.Volume, r.Host.Path, r.Host.Created = c.req.Volume, r.Directory, true
	}
	c.req.Paths = []volumecopy.HostPath{r.Host}
	v, err := c.volume(c.ctx, c.req.Volume)
	if err != nil {
		return err
	}
	a, err := c.planActivation(v, s, r)
	if err != nil {
		return err
	}
	if err := c.place.write(activationFile, a); err != nil {
		return err
	}
	// From here on, the end of the request must not leave the engine in the middle of a call.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), engineLimit)
	defer cancel()
	err = c.swapIn(ctx, a, r.Labels)
	c.Filled(v.name)
	if failed := c.settle(ctx, c.place); failed != nil {
		return fmt.Errorf("the activation may have happened: %v", failed) // no refusal, so that it is asked again
	}
	if c.place.activated(a.ID) {
		c.log.Info("volume has arrived", "volume", v.name, "transfer", a.ID)
		return nil
	}
	return err
}

func (c *conversation) planActivation(v volume, s stagingDir, r record) (a activation, err error) {
	isTaken := v.host.Path != "" && !isVacant(v.dir)
	if err := c.checkTarget(c.ctx, v); err != nil {
		return a, err
	}
	a = activation{ID: c.req.ID, Slot: s, Origin: r.Origin, Directory: v.host.Path, Created: !v.exists}
	a.Ancestors, a.MayExpire = r.Ancestors, r.MayExpire
	if r.Import && v.exists {
		a.Origin, _ = c.place.origin(v) // without it, standby copies are renewed only with --force
	}
	if v.host.Path != "" {
		c.req.Replace = isTaken // files that appear from now on are somebody else's
	}
	if isTaken && !c.mayDelete(v, r) {
		a.Kept = v.host.KeptAs(time.Now().UTC().Format("20060102-150405.000"))
	}
	hasData := v.host.Path == "" && v.exists && !isVacant(v.dir) && !c.wasDisposable
	if hasData && !c.mayDelete(v, r) {
		a.KeptVolume = replicadata.NameBeforeMove(v.name, a.ID)
	}
	if v.host.File {
		if a.File, err = onlyFile(c.place.dir(s), v.host); err != nil {
			return a, err
		}
	}
	a.Inode, err = inode(a.staged(c.place))
	return a, err
}

func (c *conversation) swapIn(ctx context.Context, a activation, labels map[string]string) error {
	if err := c.createVolume(ctx, c.req.Volume, c.hostPath(c.req.Volume), labels); err != nil {
		return err
	}
	v, err := c.volume(ctx, c.req.Volume)
	if err != nil {
		return err
	}
	if err := c.checkTarget(ctx, v); err != nil {
		return err
	}
	if deletes := c.req.Replace && a.Kept == ""; a.Directory != "" && !deletes {
		return c.install(a, v, labels[labelParents])
	}
	old := a.staged(c.place)
	if err := c.place.exchange(old, v.dir); err != nil {
		return err
	}
	// A container may have been created or started since the check. The engine fills an empty volume from the image.
	err = c.checkEmpty(old)
	users, _ := c.users(ctx, v)
	for _, u := range users {
		mounted, _ := os.Stat(fmt.Sprint("/proc/", u.state.Pid, "/root", u.at))
		if st, _ := os.Stat(old); u.active() && os.SameFile(mounted, st) {
			err = inUse(v, u)
		}
	}
	if err != nil {
		return errors.Join(err, c.place.exchange(old, v.dir))
	}
	return nil
}

// exchange swaps a staging directory with another one. A file system that cannot do it in one step, such as ZFS before
// 2.2, takes three; settle undoes the first if the second is missing.
func (p place) exchange(staged, dir string) error {
	err := unix.Renameat2(unix.AT_FDCWD, staged, unix.AT_FDCWD, dir, unix.RENAME_EXCHANGE)
	if err == unix.EINVAL || err == unix.ENOSYS {
		if err := os.Rename(dir, p.path(asideDir)); err != nil {
			return err
		}
		if err := os.Rename(staged, dir); err != nil {
			return err
		}
		return os.Rename(p.path(asideDir), staged)
	}
	if err != nil {
		return &os.LinkError{Op: "exchange", Old: staged, New: dir, Err: err}
	}
	return nil
}

// settle resolves an activation that has begun: it completes it if the directories were swapped, or else undoes it.
func (h *Host) settle(ctx context.Context, p place) error {
	var a activation
	if found, err := p.read(activationFile, &a); !found || a.Done {
		return err
	}
	v, err := h.volume(ctx, filepath.Base(string(p)))
	if err != nil {
		return err
	}
	now, err := inode(a.staged(p))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	v = v.at(volumecopy.HostPath{HostData: cluster.HostData{Path: a.Directory}})
	swapped := now != a.Inode
	if arrived, _ := inode(a.Directory); swapped && a.Directory != "" && arrived != a.Inode {
		// The copy is in neither place, as when its disk is not mounted after a reboot.
		swapped = false
		if err := p.remove(a.Slot.file()); err != nil {
			return err
		}
	}
	if a.Fills {
		if err := fill(a.staged(p), v.dir); err != nil {
			return err
		}
	}
	if swapped || a.Fills {
		if id, err := identity(a.Directory); err == nil && !a.Fills {
			if err := p.write(arrivalFile, arrival{Identity: id}); err != nil {
				return err
			}
		}
		if v.exists {
			if err := v.sync(); err != nil {
				return err
			}
			if err := p.inherit(v.dir, a.Origin); err != nil {
				return err
			}
			if home := filepath.Dir(v.mountpoint); a.MayExpire {
				replicastore.LetExpire(home)
			} else if err := replicastore.KeepForever(home); err != nil {
				return err
			}
		}
		if a.KeptVolume != "" {
			if err := h.setAside(ctx, p, a, v); err != nil {
				return err
			}
		}
		if err := p.remove(a.Slot.file()); err != nil {
			return err
		}
		if err := os.RemoveAll(p.path(asideDir)); err != nil {
			return err
		}
		a.Done = true
		return p.write(activationFile, a)
	}
	if v.exists && p.has(asideDir) {
		if err := os.Rename(p.path(asideDir), v.dir); err != nil {
			return err
		}
	}
	if a.Kept != "" && !missing(a.Kept) && missing(v.dir) {
		if err := renameToNew(a.Kept, v.dir); err != nil {
			return err
		}
	}
	// The cluster would take an empty volume for data.
	empty, _ := isEmpty(v.dir)
	losesNothing := empty || a.Directory != "" // the engine leaves a host directory's files
	if a.Created && v.exists && v.unsupported == "" && losesNothing {
		if err := h.engine.DeleteVolume(ctx, v.name); err != nil && !cerrdefs.IsConflict(err) {
			return err
		}
	}
	return p.remove(activationFile)
}

// sync makes a volume that has arrived durable, which the engine does not.
func (v volume) sync() error {
	own := filepath.Dir(v.mountpoint)
	err := errors.Join(safefile.SyncDir(own), safefile.SyncDir(filepath.Dir(own)))
	if err != nil || v.host.Path == "" {
		return err
	}
	// Without the file with its options, the volume would be an ordinary, empty one.
	if options, failed := os.Open(filepath.Join(own, "opts.json")); failed == nil {
		err = errors.Join(options.Sync(), options.Close())
	}
	return errors.Join(err, safefile.SyncDir(filepath.Dir(v.dir)))
}

// recoverStandby finishes or drops a renewal of the standby copy that was interrupted. The record may then give the
// copy an earlier moment than it has, but never a later one.
func (h *Host) recoverStandby(ctx context.Context, d disk, p place) error {
	return treecopy.Recover(ctx, p.dir(standby), d.home, p.path(journalDir))
}
