package volumehost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file inspects and removes a node's Docker volumes for the leader, and checks whether one can be read or
// replaced. A [conversation] handles one connection from the leader, and its [place] is the volume's staging area.

// maxUsers containers are named in a response, whose size is limited.
const maxUsers = 200

// volume is a name and what the engine has under it.
type volume struct {
	name   string
	exists bool
	// dir has the files. It is the engine's mountpoint, except after [volume.at].
	dir, mountpoint string
	// link is the path that services mount, if that is a symbolic link to dir.
	link string
	// registered is the host data that the engine's volume stands for, and host the one that the leader has named.
	registered, host volumecopy.HostPath
	labels           map[string]string
	unsupported      string
	// elsewhere and onDisk are as in [volumecopy.Info].
	elsewhere, onDisk bool
	// followed and uncopied are set by [conversation.resolveMounts].
	followed []treecopy.Link
	uncopied []volumecopy.UncopiedMount
}

// mountedPath returns the path of the files as services name it.
func (v volume) mountedPath() string { return cmp.Or(v.link, v.dir) }

func (h *Host) volume(ctx context.Context, name string) (volume, error) {
	have, err := h.engine.InspectVolume(ctx, name)
	if cerrdefs.IsNotFound(err) {
		return volume{name: name}, nil
	}
	v := volume{name: name, exists: err == nil, dir: replicastore.Directory(have), labels: have.Labels}
	v.elsewhere = v.exists && (have.Driver != "local" || have.Options["device"] != "")
	v.onDisk = v.elsewhere && volumeplace.OnDisk(have.Driver, have.Options)
	v.mountpoint, v.registered = have.Mountpoint, registeredPath(have)
	switch {
	case err != nil:
	case v.registered.Path != "":
		v.unsupported = fmt.Sprintf("volume %s is the host path %s, which miniswarm transfers only while a service "+
			"mounts it; deploy its stack, or save the files with 'miniswarm volume export'", name, v.registered.Path)
	case have.Driver != "local":
		v.unsupported = fmt.Sprintf("volume %s belongs to the driver %s; copy it with that driver's tools",
			name, have.Driver)
	case have.Options["device"] != "":
		v.unsupported = fmt.Sprintf("volume %s only mounts %s (its driver options), so its data is not in the "+
			"engine's directory; copy the data where it is, or mount it on the other node too",
			name, have.Options["device"])
	case len(have.Options) > 0:
		v.unsupported = fmt.Sprintf("volume %s has driver options, which a copy would lose; "+
			"copy it with tar in a container", name)
	}
	return v, err
}

// readable returns the directory with the volume's files.
func (v volume) readable() (string, error) {
	switch {
	case !v.exists:
		return "", volumecopy.Refuse(volumecopy.NoVolume,
			"the node has no volume %s; 'miniswarm volume ls' shows where volumes are", v.name)
	case v.unsupported != "":
		return "", volumecopy.Refuse(volumecopy.Unsupported, "%s", v.unsupported)
	}
	return filepath.EvalSymlinks(v.dir)
}

// replaceable refuses a volume whose directory cannot be exchanged with one in d.
func (v volume) replaceable(d disk) error {
	if v.unsupported != "" {
		return volumecopy.Refuse(volumecopy.Unsupported, "%s", v.unsupported)
	}
	if st, err := os.Lstat(v.dir); v.exists && err == nil && (!st.IsDir() || !sameMount(v.dir, d.volumes)) {
		return volumecopy.Refuse(volumecopy.Unsupported, "the directory %s of volume %s is a link or a mount of its "+
			"own, so it cannot be replaced; save its data, and remove the volume on that node", v.dir, v.name)
	}
	return v.deletable()
}

// deletable refuses a volume with a mount below its directory. The other file system's files would be deleted too.
func (v volume) deletable() error {
	if !v.exists || v.unsupported != "" {
		return nil
	}
	at, err := mountBelow(v.dir)
	if at != "" {
		return volumecopy.Refuse(volumecopy.Unsupported, "%s is mounted inside volume %s, and its files would be "+
			"deleted with the volume's; unmount it on that node first", at, v.name)
	}
	return err
}

func isEmpty(dir string) (bool, error) {
	if isFile(dir) {
		return false, nil
	}
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	defer f.Close()
	if _, err = f.Readdirnames(1); err == io.EOF {
		return true, nil
	}
	return false, err
}

// user is a container that mounts a volume.
type user struct {
	volumecopy.User
	state *container.State
	// at is where the container has the whole volume.
	at     string
	mounts []container.MountPoint
	// service is empty unless the container is a task's.
	service string
	created time.Time
}

// root returns the root directory of a running container.
func (u user) root() string { return "/proc/" + strconv.Itoa(u.state.Pid) + "/root" }

// active reports whether the container has processes.
func (u user) active() bool { return u.Running && !u.state.Restarting }

// users returns the containers that mount one of the volumes, by its name or by its path. Those that run come first.
func (h *Host) users(ctx context.Context, volumes ...volume) (users []user, err error) {
	all, err := h.containers(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		u, uses := user{}, false
		for _, m := range c.Mounts {
			if slices.ContainsFunc(volumes, func(v volume) bool { return v.mountedBy(m) }) {
				uses, u.Writes, u.at = true, u.Writes || m.RW, m.Destination
			}
		}
		if !uses {
			continue
		}
		// Unlike the list, this waits for a container that is being started.
		have, err := h.engine.Inspect(ctx, c.ID)
		if cerrdefs.IsNotFound(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		u.ID, u.Name, u.Task = c.ID, strings.TrimPrefix(have.Name, "/"), c.Labels[engineclient.LabelTaskID]
		u.Running, u.Paused, u.state = have.State.Running, have.State.Paused, have.State
		u.mounts, u.service = c.Mounts, c.Labels[engineclient.LabelServiceName]
		u.created, _ = time.Parse(time.RFC3339Nano, have.Created)
		if u.Running {
			users = slices.Insert(users, 0, u)
		} else {
			users = append(users, u)
		}
	}
	return users, nil
}

func (v volume) mountedBy(m container.MountPoint) bool {
	if m.Type == mount.TypeVolume {
		dir := filepath.Join(v.mountpoint, "../..", m.Name, "_data") // a list of containers may lack m.Source
		isAdopted := v.dir == dir                                    // see replicastore.Directory
		borrower, isLent := replicastore.BorrowerOf(dir)
		return m.Name == v.name || isAdopted || isLent && borrower == v.name
	}
	return v.dir != "" && v.hasPath(m.Source)
}

// hasPath reports whether a host path is among the volume's files.
func (v volume) hasPath(path string) bool {
	return pathname.HasPrefix(path, v.mountedPath()) || pathname.HasPrefix(path, resolved(v.dir)) ||
		slices.ContainsFunc(v.followed, func(l treecopy.Link) bool { return pathname.HasPrefix(path, l.Target) })
}

// checkUnused refuses if a container that uses the volume runs.
func (h *Host) checkUnused(ctx context.Context, v volume) error {
	users, err := h.users(ctx, v)
	if err == nil && len(users) > 0 && users[0].Running {
		return inUse(v, users[0])
	}
	return err
}

func inUse(v volume, u user) error {
	todo := "stop it on the node with 'docker stop'"
	if u.Task != "" {
		todo = "scale its service to 0 first, or drain the node if the service is global"
	}
	return volumecopy.Refuse(volumecopy.InUse, "container %s uses volume %s; %s", u.Name, v.name, todo)
}

func (c *conversation) inspect() (info volumecopy.Info, err error) {
	v, err := c.volume(c.ctx, c.req.Volume)
	if err != nil {
		return info, err
	}
	info = volumecopy.Info{Exists: v.exists, Empty: !v.exists, Labels: v.labels, Remap: c.disk.remap(),
		Unsupported: cmp.Or(c.disk.unsupported, v.unsupported), Elsewhere: v.elsewhere, OnDisk: v.onDisk,
		ExportsTogether: true, Synchronizes: true}
	users, err := c.users(c.ctx, v)
	if err != nil {
		return info, err
	}
	for _, u := range users[:min(len(users), maxUsers)] {
		info.Users = append(info.Users, u.User)
	}
	if v.host.Path != "" {
		if info.Directory, err = c.inspectDirectory(v); err != nil {
			return info, err
		}
		info.Empty = info.Empty || info.Directory.CannotRead != ""
	}
	if c.disk.unsupported != "" {
		return info, nil
	}
	if r, ok := c.place.record(standby); ok && r.Whole {
		info.Copy = &r.Copy
	}
	if info.Free, err = treecopy.Free(c.disk.staging); err != nil || info.Empty || v.unsupported != "" {
		return info, err
	}
	dir, err := v.readable()
	if err != nil {
		return info, err
	}
	if info.Origin, err = c.place.origin(v); err != nil {
		return info, err
	}
	info.Linked = linkedData(c.ctx, v, users)
	size, err := treecopy.Measure(c.ctx, dir, v.followed...)
	if err != nil {
		return info, err
	}
	info.Bytes, info.Data, info.Files = size.Disk, size.Bytes, int64(size.Entries)
	if v.host.Path != "" {
		info.Empty = !v.host.File && isVacant(dir)
		return info, nil
	}
	info.Empty, err = isEmpty(dir)
	info.Empty = info.Empty || c.isDisposable(c.ctx, v)
	return info, err
}

// remove deletes the volume. The exited containers of tasks are only kept for their logs.
func (c *conversation) remove(a *volumecopy.Response) error {
	v, err := c.volume(c.ctx, c.req.Volume)
	if err != nil || !v.exists {
		return err
	}
	if err := v.deletable(); err != nil {
		return err
	}
	if c.req.Op == volumecopy.OpExpire {
		if err := c.checkStillUnused(v); err != nil {
			return err
		}
	}
	users, err := c.users(c.ctx, v)
	if err != nil {
		return err
	}
	for _, u := range users {
		switch {
		case u.Running, u.Task != "" && u.state.Status == container.StateCreated && u.state.Error == "":
			return inUse(v, u)
		case u.Task == "":
			return volumecopy.Refuse(volumecopy.InUse, "the stopped container %s has volume %s; "+
				"remove it on the node with 'docker rm'", u.Name, v.name)
		}
	}
	for _, u := range users {
		if err := c.RemoveContainer(c.ctx, u.ID); err != nil {
			return err
		}
	}
	if c.req.Replace && v.registered.Created && c.disk.unsupported == "" {
		if err := c.removeDirectory(v); err != nil {
			return err
		}
		a.DirectoryGone = missing(v.registered.Path)
	}
	if err := c.deleteWhenReleased(v.name); cerrdefs.IsConflict(err) {
		return volumecopy.Refuse(volumecopy.InUse, "%v", err)
	} else if err != nil {
		return err
	}
	if c.disk.volumes != "" { // outdated data that a power cut brought back would count as current
		err = safefile.SyncDir(c.disk.volumes)
	}
	return errors.Join(err, c.place.remove(activationFile), c.place.remove(originFile), c.place.remove(arrivalFile))
}

// deleteWhenReleased deletes a volume that no listed container has. While the engine removes a container, it stops
// listing it before it releases its volumes.
func (c *conversation) deleteWhenReleased(name string) error {
	const limit, poll = 3 * time.Second, 50 * time.Millisecond
	waiting, cancel := context.WithTimeout(c.ctx, limit)
	defer cancel()
	for {
		if err := c.engine.DeleteVolume(c.ctx, name); !cerrdefs.IsConflict(err) || !retry.Sleep(waiting, poll) {
			return err
		}
	}
}
