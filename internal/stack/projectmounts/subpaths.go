package projectmounts

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
)

// This file creates the subpaths of volumes, which the engine requires to exist.

// WritesToSubpath reports whether a mount's subpath is created if it is missing. A read-only one is left to whatever
// provides its content, which may be a file, or come from another service's image.
func WritesToSubpath(m mount.Mount) bool {
	return !m.ReadOnly && m.VolumeOptions != nil && m.VolumeOptions.Subpath != ""
}

// provideSubpath creates the subpath of m, one of a task's mounts, if its volume is a plain local one.
func (s *Store) provideSubpath(ctx context.Context, m mount.Mount, mounts []mount.Mount) error {
	if s.volumes == nil {
		return errNoVolumes
	}
	// The engine fills a volume from the image only if it is empty, so the subpath waits until the container exists.
	fills := func(o mount.Mount) bool {
		options := cmp.Or(o.VolumeOptions, &mount.VolumeOptions{})
		copiesFromImage := options.Subpath == "" && !options.NoCopy
		return o.Source == m.Source && copiesFromImage
	}
	if slices.ContainsFunc(mounts, fills) {
		return nil
	}
	driver := cmp.Or(m.VolumeOptions.DriverConfig, &mount.Driver{})
	isLocal := driver.Name == "" || driver.Name == "local"
	asksForPlain := isLocal && len(driver.Options) == 0
	v, err := s.volumes.InspectVolume(ctx, m.Source)
	if cerrdefs.IsNotFound(err) && m.Source != "" && asksForPlain {
		v, err = s.volumes.CreateVolume(ctx, m.Source, m.VolumeOptions.Labels)
	}
	if err != nil || !isPlain(v) {
		return err
	}
	return createSubpath(v.Mountpoint, m.VolumeOptions.Subpath)
}

// createSubpath creates directories in a volume, to which containers may have added links. They get the volume's owner,
// which has been remapped, and at least its permissions.
func createSubpath(data, subpath string) error {
	root, err := os.OpenRoot(data)
	if err != nil {
		return err
	}
	defer root.Close()
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	owner, dir := info.Sys().(*syscall.Stat_t), ""
	for name := range strings.SplitSeq(filepath.Clean(subpath), "/") {
		dir = filepath.Join(dir, name)
		err := root.Mkdir(dir, 0o755)
		if err == nil {
			err = errors.Join(root.Lchown(dir, int(owner.Uid), int(owner.Gid)), root.Chmod(dir, info.Mode()|0o755))
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}
