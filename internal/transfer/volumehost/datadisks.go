package volumehost

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file keeps a node from taking the empty mount point of a data disk for the data. A disk is known only by its
// mount point, because device numbers change at a reboot. Each node knows only its own.

// ErrNotMounted matches errors that mean that the disk of a task's data is absent. Repeat the call.
var ErrNotMounted = errors.New("waiting for a disk")

// dataDisks remembers the mount points below which host data was seen. The zero value knows none.
type dataDisks struct {
	dir string // has an empty file for each
}

func (d *dataDisks) file(at string) string { return filepath.Join(d.dir, url.PathEscape(at)) }

// absent returns the first remembered mount point that matters, and has nothing mounted.
func (d *dataDisks) absent(matters func(at string) bool) string {
	entries, _ := os.ReadDir(d.dir) // it is created with the first disk
	for _, e := range entries {
		if at, _ := url.PathUnescape(e.Name()); filepath.IsAbs(at) && matters(at) && mountOf(at) != at {
			return at
		}
	}
	return ""
}

// mountOf returns the innermost mount point that has a resolved path, "" for the root file system.
func mountOf(path string) (innermost string) {
	_, _ = os.Stat(path + "/.")        // triggers an automount
	points, _ := mountPoints("autofs") // without the table, no disk counts as mounted
	for _, at := range points {
		if pathname.HasPrefix(path, at) && len(at) > len(innermost) {
			innermost = at
		}
	}
	return innermost
}

// rememberDisk notes the disk that has a path now.
func (h *Host) rememberDisk(path string) {
	d, at := &h.disks, mountOf(resolved(path))
	if at == "" || d.dir == "" || !missing(d.file(at)) {
		return
	}
	err := errors.Join(safefile.MkdirAll(d.dir, 0o700), os.WriteFile(d.file(at), nil, 0o600), safefile.SyncDir(d.dir))
	if err != nil {
		h.log.Warn("cannot record data disk", "mount", at, "err", err,
			"todo", "check the state directory's disk; until then, replicas do not wait for this mount")
	}
}

// AbsentDisk returns the mount point of a path's disk if that is not mounted, or else "". h may be nil.
func (h *Host) AbsentDisk(path string) string {
	if h == nil {
		return ""
	}
	path = resolved(path)
	return h.disks.absent(func(at string) bool { return pathname.HasPrefix(path, at) })
}

// checkMounted refuses to transfer a path if all or a part of it is on an absent disk.
func (h *Host) checkMounted(path string) error {
	dir := resolved(path)
	at := h.disks.absent(func(at string) bool { return pathname.HasPrefix(dir, at) || pathname.HasPrefix(at, dir) })
	if at == "" {
		return nil
	}
	return volumecopy.Refuse(volumecopy.Unsupported, "%s needs the disk at %s, which is not mounted; mount it, or, "+
		"if it is gone for good, run 'rm %s' on that node", path, at, h.disks.file(at))
}

// RememberDisks notes the disks of a task's host data, and returns the paths that it mounts. h may be nil.
func (h *Host) RememberDisks(t *cluster.Task) (paths []string) {
	if h == nil || t.Spec.ContainerSpec == nil {
		return nil
	}
	for _, m := range t.Spec.ContainerSpec.Mounts {
		if slices.ContainsFunc(t.HostData, func(data cluster.HostData) bool { return hostdata.Contains(data, m) }) {
			path := cmp.Or(cluster.CreatedFolder(m), m.Source)
			h.rememberDisk(path)
			paths = append(paths, path)
		}
	}
	return paths
}

// CheckDisks returns [ErrNotMounted] while a task must wait for a disk. No forced update ends the wait, because scripts
// run those unattended, and the disk may have the data of other services too. h may be nil.
func (h *Host) CheckDisks(t *cluster.Task) error {
	for _, path := range h.RememberDisks(t) {
		if at := h.AbsentDisk(path); at != "" {
			return fmt.Errorf("%w: %s is not mounted, and had the data of %s; mount it, or, to start all of this "+
				"node's services without that disk's data, create the path and run 'rm %s' on the node",
				ErrNotMounted, at, path, h.disks.file(at))
		}
	}
	return nil
}
