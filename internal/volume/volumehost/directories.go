package volumehost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/docker/docker/api/types/mount"
	volumetypes "github.com/docker/docker/api/types/volume"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/volume/volumecopy"
)

// This file is a node's side of moving a host directory. One that miniswarm created is a volume with bind options. It
// moves like other volumes, but needs more checks: the path may hold unrelated files, or other containers may mount it.

func bindOptions(directory string) map[string]string {
	return map[string]string{"type": "none", "o": "bind", "device": directory}
}

// createdDirectory is [cluster.CreatedFolder] for a volume of the engine.
func createdDirectory(v volumetypes.Volume) string {
	device := v.Options["device"]
	isBind := v.Driver == "local" && filepath.IsAbs(device) && maps.Equal(v.Options, bindOptions(device))
	if !isBind || v.Labels[cluster.LabelCreateFolder] != "true" {
		return ""
	}
	return device
}

// volume gives access to a host directory only if the leader has named it.
func (c *conversation) volume(ctx context.Context, name string) (volume, error) {
	v, err := c.Host.volume(ctx, name)
	return v.inDirectory(c.req.Directory), err
}

// inDirectory returns the volume with its data in a host directory, or unchanged for "".
func (v volume) inDirectory(directory string) volume {
	switch {
	case directory == "":
	case !filepath.IsAbs(directory), v.exists && v.directory != directory:
		v.unsupported = fmt.Sprintf("volume %s is not the directory %s that its service expects; "+
			"'miniswarm volume inspect %[1]s' shows what it is", v.name, directory)
	default:
		v.directory, v.dir, v.unsupported = directory, filepath.Clean(directory), ""
	}
	return v
}

func missing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// existingParent returns the nearest path above dir that exists.
func existingParent(dir string) string {
	dir = filepath.Dir(dir)
	for missing(dir) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return dir
}

// resolved follows the links in the part of a path that exists.
func resolved(path string) string {
	path = filepath.Clean(path)
	if target, err := filepath.EvalSymlinks(path); err == nil || path == filepath.Dir(path) {
		return cmp.Or(target, path)
	}
	return filepath.Join(resolved(filepath.Dir(path)), filepath.Base(path))
}

func within(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

// checkUnshared refuses a directory with files that are not only this volume's. A container that mounts a parent, as
// monitoring agents do, is no obstacle.
func (h *Host) checkUnshared(ctx context.Context, v volume) error {
	dir := resolved(v.dir)
	volumes, err := h.engine.NamedVolumes(ctx)
	if err != nil {
		return err
	}
	for _, other := range volumes {
		if other == nil || other.Name == v.name || !filepath.IsAbs(other.Options["device"]) {
			continue
		}
		if path := resolved(other.Options["device"]); within(path, dir) || within(dir, path) {
			return volumecopy.Refuse(volumecopy.Unsupported, "the directory %s overlaps %s (volume %s), and nested or "+
				"shared directories cannot move; mount only the outer one, and remove the other's volume with "+
				"'miniswarm volume rm', which keeps its files", v.dir, other.Options["device"], other.Name)
		}
	}
	containers, err := h.engine.AllContainers(ctx)
	if err != nil {
		return err
	}
	for _, c := range containers {
		for _, m := range c.Mounts {
			if m.Type == mount.TypeBind && within(resolved(m.Source), dir) {
				return volumecopy.Refuse(volumecopy.InUse, "container %.12s also mounts %s; remove that container or "+
					"its service first", c.ID, m.Source)
			}
		}
	}
	at, err := mountBelow(dir)
	if at != "" {
		return volumecopy.Refuse(volumecopy.Unsupported, "%s is mounted inside the directory %s; unmount it first",
			at, v.dir)
	}
	return err
}

// ownsDirectory reports whether a move has copied the directory at the volume's path, to or from this node. Any other
// may predate the volume, have been recreated, or be the current data on a shared file system.
func (p place) ownsDirectory(v volume) bool {
	var last inheritance
	moved, err := p.read(originFile, &last)
	now, _ := identity(v.dir)
	return v.exists && err == nil && moved && last.Identity == now
}

// checkReplaceable refuses a volume whose files must not or cannot be replaced, even if they are outdated.
func (c *conversation) checkReplaceable(ctx context.Context, v volume) error {
	if v.directory == "" || v.unsupported != "" {
		return v.replaceable(c.disk)
	}
	if st, err := os.Lstat(v.dir); err == nil && (!st.IsDir() || !sameMount(v.dir, filepath.Dir(v.dir))) {
		return volumecopy.Refuse(volumecopy.Unsupported, "%s is a file, a link or a mount point, so it cannot be "+
			"replaced; remove it there, or choose another node", v.dir)
	}
	switch empty, err := isEmpty(v.dir); {
	case err != nil:
		return err
	case !empty && !c.place.ownsDirectory(v):
		return volumecopy.Refuse(volumecopy.HasData, "the directory %s already has other files; "+
			"rename it there, or choose another node", v.dir)
	}
	if err := unix.Access(existingParent(v.dir), unix.W_OK); err != nil {
		return volumecopy.Refuse(volumecopy.Unsupported, "cannot write to %s: %v; choose another node",
			existingParent(v.dir), err)
	}
	return c.checkUnshared(ctx, v)
}

func (c *conversation) inspectDirectory(v volume) (volumecopy.DirectoryInfo, error) {
	info := volumecopy.DirectoryInfo{Known: true}
	if c.disk.unsupported != "" || v.unsupported != "" {
		return info, nil
	}
	var own, engine unix.Stat_t
	if unix.Stat(c.disk.staging, &own) == nil && unix.Stat(c.disk.volumes, &engine) == nil && own.Dev != engine.Dev {
		info.FileSystem = own.Dev
	}
	explain := func(why *string, err error) error {
		if err = classify(err); volumecopy.CodeOf(err) == "" {
			return err
		}
		*why = err.Error()
		return nil
	}
	if missing(v.dir) {
		info.CannotLeave = "the directory " + v.dir + " is missing; restore it first"
	} else if err := explain(&info.CannotLeave, c.checkUnshared(c.ctx, v)); err != nil {
		return info, err
	}
	err := explain(&info.CannotArrive, c.checkReplaceable(c.ctx, v))
	return info, err
}

// createVolume creates the engine's volume for the data that has arrived, unless it exists.
func (c *conversation) createVolume(ctx context.Context, labels map[string]string) error {
	if c.req.Directory != "" {
		return c.engine.CreateVolumeWithOptions(ctx, c.req.Volume, labels, bindOptions(c.req.Directory))
	}
	_, err := c.engine.CreateVolume(ctx, c.req.Volume, labels)
	return err
}

// checkUnmounted refuses a directory that the engine still has mounted. The next container would get the old files.
func (v volume) checkUnmounted() error {
	mounted, _ := os.Stat(v.mountpoint)
	if dir, _ := os.Stat(v.dir); v.directory != "" && os.SameFile(mounted, dir) {
		return volumecopy.Refuse(volumecopy.InUse, "Docker Engine still has the directory %s mounted; "+
			"try again, and if this repeats, restart the engine", v.dir)
	}
	return nil
}

// installDirectory renames from to a path that is missing or an empty directory. The kernel refuses anything else, so
// files that have appeared there since the last check are safe.
func installDirectory(from, to string) error {
	if err := safefile.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	if err := unix.Rename(from, to); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// removeDirectory deletes the host directory of an outdated volume, if a move could replace it.
func (c *conversation) removeDirectory(v volume) error {
	if v = v.inDirectory(v.directory); !c.place.ownsDirectory(v) {
		return nil
	}
	if err := c.checkReplaceable(c.ctx, v); volumecopy.CodeOf(err) != "" {
		c.log.Info("keeping directory of outdated volume", "volume", v.name, "reason", err)
		return nil
	} else if err != nil {
		return err
	}
	if err := os.RemoveAll(v.dir); err != nil {
		return err
	}
	return safefile.SyncDir(filepath.Dir(v.dir))
}
