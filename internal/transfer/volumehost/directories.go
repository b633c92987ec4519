package volumehost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	volumetypes "github.com/docker/docker/api/types/volume"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file is a node's side of host data: a directory or file that is a volume with bind options. It is transferred
// like other volumes, but needs more checks: the path may hold unrelated files, or other containers may mount it.

func bindOptions(directory string) map[string]string {
	return map[string]string{"type": "none", "o": "bind", "device": directory}
}

// registeredPath returns the host data that a volume of the engine stands for, if any.
func registeredPath(v volumetypes.Volume) (p volumecopy.HostPath) {
	device, created := v.Options["device"], v.Labels[cluster.LabelCreateFolder] == "true"
	isBind := v.Driver == "local" && filepath.IsAbs(device) && maps.Equal(v.Options, bindOptions(device))
	if isBind && (created || v.Labels[hostdata.LabelRegistered] != "") {
		p.Volume, p.Path, p.Created = v.Name, device, created
	}
	return p
}

// volume gives access to host data only if the leader has named it.
func (c *conversation) volume(ctx context.Context, name string) (volume, error) {
	v, err := c.Host.volume(ctx, name)
	p := c.hostPath(name)
	onlyReads := c.req.Op == volumecopy.OpInspect || c.req.Op == volumecopy.OpExport
	if asRegistered := p.Volume != "" && p.Path == ""; asRegistered && onlyReads {
		p = v.registered
		p.File = isFile(p.Path)
	}
	if v = v.at(p); v.host.Path != "" {
		if v.exists && !missing(v.host.Path) {
			c.rememberDisk(v.host.Path)
		}
		if absent := c.checkMounted(v.host.Path); absent != nil {
			v.unsupported = absent.Error()
		} else if err == nil && !c.restores {
			err = c.resolveMounts(ctx, &v)
		}
	}
	return v, err
}

// hostPath returns what the request says about a volume's path.
func (c *conversation) hostPath(name string) volumecopy.HostPath {
	for _, p := range c.req.Paths {
		if p.Volume == name {
			return p
		}
	}
	return volumecopy.HostPath{}
}

// at returns the volume with its data at a host path, or unchanged for none. A link gives way to its target.
func (v volume) at(p volumecopy.HostPath) volume {
	dir, registered := filepath.Clean(p.Path), filepath.Clean(v.registered.Path)
	switch {
	case p.Path == "":
	case !filepath.IsAbs(dir), dir == "/", v.exists && registered != dir && resolved(registered) != dir:
		v.host = p
		v.unsupported = fmt.Sprintf("volume %s is not the %s that its service expects; "+
			"'miniswarm volume inspect %[1]s' shows what it is", v.name, p)
	default:
		p.Created = p.Created && !v.registered.IsUsers()
		v.host, v.dir, v.unsupported = p, dir, ""
		v.labels = maps.Collect(maps.All(v.labels)) // never nil
		v.labels[labelParents] = describeParents(dir)
		if isLink(dir) {
			v.link, v.dir = dir, resolved(dir)
			v.host.Path, v.host.Created = v.dir, false // the user has made the target
		}
	}
	return v
}

func isFile(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().IsRegular()
}

func isLink(path string) bool {
	_, err := os.Readlink(path)
	return err == nil
}

func isMountPoint(path string) bool {
	return !missing(path) && !isLink(path) && !sameMount(path, filepath.Dir(path))
}

// isVacant reports whether a host path is missing or empty, apart from staged copies and a new disk's lost+found.
func isVacant(path string) bool {
	st, err := os.Lstat(path)
	if err != nil {
		return missing(path)
	} else if !st.IsDir() {
		return st.Mode().IsRegular() && st.Size() == 0
	}
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	for {
		names, err := dir.Readdirnames(1)
		if err != nil {
			return err == io.EOF
		}
		isDisks := names[0] == lostAndFound && isVacant(filepath.Join(path, lostAndFound))
		if !isDisks && !strings.HasPrefix(names[0], externalPrefix) {
			return false
		}
	}
}

// stagingFor returns the disk with its staging directory on the file system of a host path, unless that is "".
func (d disk) stagingFor(path string) disk {
	if path != "" {
		if d.staging = resolved(path); !isMountPoint(d.staging) {
			d.staging = existingParent(d.staging)
		}
	}
	return d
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
		if path := other.Options["device"]; areNested(resolved(path), dir) || areNested(path, v.mountedPath()) {
			return volumecopy.Refuse(volumecopy.Unsupported, "the %s overlaps %s (volume %s), and nested or "+
				"shared directories cannot move; mount only the outer one, and remove the other's volume with "+
				"'miniswarm volume rm', which keeps its files", v.host, other.Options["device"], other.Name)
		}
	}
	containers, err := h.containers(ctx)
	if err != nil {
		return err
	}
	for _, c := range containers {
		i := slices.IndexFunc(c.Mounts, func(m container.MountPoint) bool {
			return m.Type == mount.TypeBind && v.hasPath(resolved(m.Source))
		})
		if i < 0 || slices.Contains(v.host.Services, c.Labels[engineclient.LabelServiceName]) {
			continue
		}
		have, err := h.engine.Inspect(ctx, c.ID)
		if cerrdefs.IsNotFound(err) {
			continue
		} else if err != nil {
			return err
		}
		// "docker compose stop" leaves such containers. The user's files are kept, so those lose nothing.
		isRetired := have.State.Status == container.StateExited && c.Labels[engineclient.LabelTaskID] == ""
		if !isRetired || !v.host.IsUsers() {
			return volumecopy.Refuse(volumecopy.InUse, "container %.12s also mounts %s; remove that container or "+
				"its service first", c.ID, c.Mounts[i].Source)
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
	return v.exists && err == nil && moved && last.Identity == now && v.link == ""
}

// checkReplaceable refuses a volume whose files must not or cannot be replaced, even if they are outdated.
func (c *conversation) checkReplaceable(ctx context.Context, v volume) error {
	if v.host.Path == "" || v.unsupported != "" {
		return v.replaceable(c.disk)
	}
	if err := c.checkLink(ctx, v); err != nil {
		return err
	}
	switch {
	case isVacant(v.dir):
	case !c.mayReplace(v):
		return hasOtherFiles(v)
	case isMountPoint(v.dir):
		return volumecopy.Refuse(volumecopy.Unsupported, "%s is a mount point with files, so it cannot be replaced; "+
			"move its files elsewhere, or choose another node", v.dir)
	}
	if err := unix.Access(c.disk.stagingFor(v.dir).staging, unix.W_OK); err != nil {
		return volumecopy.Refuse(volumecopy.Unsupported, "cannot write to %s: %v; choose another node",
			c.disk.stagingFor(v.dir).staging, err)
	}
	if c.restores { // the path is vacant, and all stacks that share it return together
		return nil
	}
	return c.checkUnshared(ctx, v)
}

// checkStaging refuses a host path beside which no copy may be stored, not even a standby copy.
func (c *conversation) checkStaging() error {
	v := volume{}.at(c.hostPath(c.req.Volume))
	if v.host.Path == "" {
		return nil
	}
	if err := c.checkMounted(v.host.Path); err != nil {
		return err
	}
	return c.checkLink(c.ctx, v)
}

// mayReplace reports whether the files at a host path are this volume's, or may make way for it.
func (c *conversation) mayReplace(v volume) bool {
	if c.restores {
		return false
	}
	if v.host.Created {
		isForcedImport := c.req.Op == volumecopy.OpImport && c.req.Replace
		return c.place.ownsDirectory(v) || isForcedImport
	}
	arrived := c.place.hasArrivedAt(v.dir) // a canceled move leaves its files without a volume
	return v.exists || c.req.Replace || arrived
}

func hasOtherFiles(v volume) error {
	return volumecopy.Refuse(volumecopy.HasData, "the path %s already has other files; "+
		"rename it there, or choose another node", v.dir)
}

func (c *conversation) inspectDirectory(v volume) (volumecopy.DirectoryInfo, error) {
	info := volumecopy.DirectoryInfo{Known: true, CannotArrive: v.unsupported}
	if c.disk.unsupported != "" || v.unsupported != "" {
		return info, nil
	}
	if own := device(c.disk.staging); own != device(c.disk.volumes) {
		info.FileSystem = own
	}
	info.Uncopied = v.uncopied
	explain := func(why *string, err error) error {
		if err = classify(err); volumecopy.CodeOf(err) == "" {
			return err
		}
		*why = err.Error()
		return nil
	}
	info.EngineFree, _ = treecopy.Free(c.disk.volumes)
	if !isVacant(v.dir) && !c.mayDelete(v, record{Import: true}) {
		info.KeptAs = v.host.KeptAs("TIME")
	}
	switch st, err := os.Stat(v.dir); {
	case err != nil, v.host.File != st.Mode().IsRegular(), v.host.File == st.IsDir():
		info.CannotRead = fmt.Sprintf("the %s is missing; restore it first", v.host)
	case pathname.HasPrefix(resolved(c.disk.home), resolved(v.dir)):
		info.CannotRead = fmt.Sprintf("the %s contains the Docker Engine's own data; mount only a part of it", v.host)
	}
	if info.CannotRead != "" {
		info.CannotLeave = info.CannotRead
	} else if err := explain(&info.CannotLeave, c.checkUnshared(c.ctx, v)); err != nil {
		return info, err
	}
	err := explain(&info.CannotArrive, c.checkReplaceable(c.ctx, v))
	return info, err
}

// createVolume creates the engine's volume, unless it exists. Labels that come with data cannot choose its kind.
func (h *Host) createVolume(ctx context.Context, name string, p volumecopy.HostPath, labels map[string]string) error {
	labels = maps.Collect(maps.All(labels)) // never nil
	for _, key := range []string{labelParents, cluster.LabelCreateFolder, hostdata.LabelRegistered} {
		delete(labels, key)
	}
	switch {
	case p.Path == "":
		_, err := h.engine.CreateVolume(ctx, name, labels)
		return err
	case p.Created:
		labels[cluster.LabelCreateFolder] = "true"
	default:
		labels[hostdata.LabelRegistered] = "true"
	}
	return h.engine.CreateVolumeWithOptions(ctx, name, labels, bindOptions(p.Path))
}

// checkUnmounted refuses a directory that the engine still has mounted. The next container would get the old files.
func (v volume) checkUnmounted() error {
	mounted, _ := os.Stat(v.mountpoint)
	if dir, _ := os.Stat(v.dir); v.host.Path != "" && os.SameFile(mounted, dir) {
		return volumecopy.Refuse(volumecopy.InUse, "Docker Engine still has the directory %s mounted; "+
			"try again, and if this repeats, restart the engine", v.dir)
	}
	return nil
}

// removeDirectory deletes the created directory of an outdated volume, if a move could replace it.
func (c *conversation) removeDirectory(v volume) error {
	if err := c.checkMounted(v.registered.Path); err != nil {
		return err
	}
	if v = v.at(v.registered); !c.place.ownsDirectory(v) || isMountPoint(v.dir) {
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
