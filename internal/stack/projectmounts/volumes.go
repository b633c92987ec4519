package projectmounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// This file creates the volumes that replace bind mounts. A new volume may be filled with a seed, the uploaded archive
// of a project directory.

// Volumes is the part of the engine that makes volumes; docker.CopyEngine implements it.
type Volumes interface {
	InspectVolume(ctx context.Context, name string) (volume.Volume, error)
	// CreateVolume returns an existing volume as it is.
	CreateVolume(ctx context.Context, name string, labels map[string]string) (volume.Volume, error)
}

// seededMark is a file beside the data of a volume that has got its seed. The engine removes it with the volume.
const seededMark = "miniswarm-seeded"

var errNoVolumes = errors.New("this node's daemon cannot access the files of its Docker Engine; use a named volume")

// provideVolume creates the volume of a mount, and its host directory or its seed if it has one.
func (s *Store) provideVolume(ctx context.Context, m mount.Mount, setAccess SetAccessFunc) error {
	if s.volumes == nil {
		return errNoVolumes
	}
	unlock, err := s.lock(ctx, m.Source)
	if err != nil {
		return err
	}
	defer unlock()
	if directory := cluster.CreatedFolder(m); directory != "" {
		return s.createDirectory(ctx, m.Source, directory, setAccess)
	}
	v, err := s.volumes.CreateVolume(ctx, m.Source, m.VolumeOptions.Labels)
	if err != nil || !isPlain(v) { // then a person has made it, with data elsewhere
		return err
	}
	if id, _ := cluster.Seed(m); id != "" {
		if err := s.seed(ctx, id, v, setAccess); err != nil {
			return fmt.Errorf("fill volume %s: %w", m.Source, err)
		}
	} else if !m.VolumeOptions.NoCopy {
		// The engine will give an empty volume the image's owner, which FirstUse may have to adjust.
		if err := markIfUnused(v); err != nil {
			return err
		}
	}
	if m.VolumeOptions.Subpath == "" {
		return nil
	}
	return createSubpath(v.Mountpoint, m.VolumeOptions.Subpath)
}

// createDirectory creates the directory of a new volume. The directory of an existing one had data, perhaps on a disk
// that is not mounted now.
func (s *Store) createDirectory(ctx context.Context, name, directory string, setAccess SetAccessFunc) error {
	if !filepath.IsAbs(directory) {
		return fmt.Errorf("the directory %q of volume %s is not an absolute path", directory, name)
	}
	if _, err := os.Stat(directory); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_, err := s.volumes.InspectVolume(ctx, name)
	if err == nil {
		return fmt.Errorf(
			"the directory %s is missing from this node; restore it, or create it to start without its data",
			directory)
	}
	if !cerrdefs.IsNotFound(err) {
		return err
	}
	if err := safefile.MkdirAll(directory, 0o755); err != nil {
		return err
	}
	return setDirectoryAccess(directory, setAccess)
}

// setDirectoryAccess gives a new directory the mode that the engine would give it, whatever the daemon's umask is.
func setDirectoryAccess(path string, setAccess SetAccessFunc) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	return errors.Join(os.Chmod(path, 0o755), setAccess(path, info))
}

// seed fills a new volume. A volume that came with data, by a move or an import, counts as filled.
func (s *Store) seed(ctx context.Context, id string, v volume.Volume, setAccess SetAccessFunc) error {
	data := v.Mountpoint
	awaits, err := awaitsSeed(v)
	if awaits {
		err = s.unpack(ctx, id, data, func(content string) error {
			// Errors are ignored: only later edits need these records, and an edit that lacks them is refused
			// unless it can rebuild them.
			_, _ = saveListing(data, id, content)
			_ = setSeeds(content, id)
			return install(content, data, setAccess)
		})
	}
	if err != nil || isMarked(v) {
		return err
	}
	return os.WriteFile(filepath.Join(filepath.Dir(data), seededMark), nil, 0o600)
}

func isMarked(v volume.Volume) bool {
	_, err := os.Lstat(filepath.Join(filepath.Dir(v.Mountpoint), seededMark))
	return !errors.Is(err, fs.ErrNotExist)
}

// awaitsSeed reports whether a volume's directory may be replaced. One that was made without a seed may be in use.
func awaitsSeed(v volume.Volume) (bool, error) {
	if isMarked(v) || v.Labels[cluster.LabelSeed] == "" {
		return false, nil
	}
	return IsEmpty(v.Mountpoint)
}

// IsEmpty reports whether a volume's directory has no entries. A missing or unreadable one is an error.
func IsEmpty(data string) (bool, error) {
	dir, err := os.Open(data)
	if err != nil {
		return false, fmt.Errorf("the daemon cannot see the files of its Docker Engine: %w", err)
	}
	defer dir.Close()
	if _, err = dir.Readdirnames(1); err == io.EOF {
		return true, nil
	}
	return false, err
}
