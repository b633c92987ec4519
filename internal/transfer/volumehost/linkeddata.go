package volumehost

import (
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file finds data behind the symbolic links in a volume, such as a Postgres tablespace. A link means what it means
// in the container. Another mount is saved or reported by itself, and the image's files, such as the interpreter of a
// virtualenv, need no copy. That leaves the files that the container has written to its own layer.

// maxLinked links are named in a response, whose size is limited.
const maxLinked = 20

// linkedData returns the links in a volume that lead to files which its replicas have written outside their mounts.
func linkedData(ctx context.Context, v volume, users []user) (all []volumecopy.LinkedData) {
	for _, u := range users {
		if u.service == "" || !u.active() {
			continue
		}
		view := containerView{root: u.root(), created: u.created}
		var ofVolume []string
		for _, m := range u.mounts {
			at, _ := followLinks(view.root, m.Destination)
			if view.mounts = append(view.mounts, at); v.mountedBy(m) {
				ofVolume = append(ofVolume, at)
			}
		}
		for _, dir := range ofVolume {
			for _, found := range view.linkedData(ctx, dir) {
				found.Service = u.service
				all = append(all, found)
			}
		}
	}
	return all[:min(len(all), maxLinked)]
}

// containerView is the file system of a running container. All paths but root are as the container sees them.
type containerView struct {
	root    string
	mounts  []string
	created time.Time
}

// linkedData returns one link below a mount for each target with written files.
func (c containerView) linkedData(ctx context.Context, dir string) (all []volumecopy.LinkedData) {
	seen := map[string]bool{}
	c.walk(ctx, dir, func(path string, entry fs.DirEntry) error {
		if entry.IsDir() && path != dir && slices.Contains(c.mounts, path) {
			return fs.SkipDir
		}
		if entry.Type() != fs.ModeSymlink {
			return nil
		}
		target, _ := followLinks(c.root, path)
		if pathname.Within(target, dir) || target == "/" || seen[target] { // the root is no place for data, as in Wine
			return nil
		}
		if seen[target] = true; c.hasWrittenFiles(ctx, target) {
			all = append(all, volumecopy.LinkedData{Link: path, Target: target})
		}
		return nil
	})
	return all
}

// hasWrittenFiles reports whether the container's own layer has data at or below a path. Caches and logs are none.
func (c containerView) hasWrittenFiles(ctx context.Context, top string) (has bool) {
	c.walk(ctx, top, func(path string, entry fs.DirEntry) error {
		isMounted := slices.ContainsFunc(c.mounts, func(at string) bool { return pathname.Within(path, at) })
		if isMounted || replicadata.IsInScratch(path) || !sameMount(c.root, c.root+path) { // as /proc and /etc/hosts are
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
			// An image's file gets a new ctime from chown, and may have an mtime in the future.
			changed := time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
			if has = info.ModTime().After(c.created) && changed.After(c.created); has {
				return fs.SkipAll
			}
		}
		return nil
	})
	return has
}

// walk leaves out what it cannot read, because files may go meanwhile.
func (c containerView) walk(ctx context.Context, top string, visit func(string, fs.DirEntry) error) {
	_ = filepath.WalkDir(c.root+top, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || ctx.Err() != nil {
			return ctx.Err()
		}
		return visit(filepath.Clean(strings.TrimPrefix(path, c.root)), entry)
	})
}
