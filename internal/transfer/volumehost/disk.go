package volumehost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file locates Docker Engine's volumes on disk, and the directory beside them (home) in which incoming copies are
// staged, with a subdirectory (a place) for each volume. Both must be on one mount, so that a rename can turn a copy
// into a volume.

const (
	homeName = "miniswarm-copies"
	// memoryDir takes temporary files when a disk is full. Its size is limited, unlike that of the daemon's memory.
	memoryDir = "/run"
	// A disk with less than this left counts as full for temporary files.
	scratchBytes, scratchFiles = 256 << 20, 100
)

// disk is where the engine keeps its volumes.
type disk struct {
	volumes string
	// staging is a directory on the file system where data arrives: volumes, or one above a host directory.
	staging string
	// home has the places of all volumes, and temporary files. It is made when it is first needed.
	home     string
	uid, gid int // of root in containers
	// unsupported says why this daemon cannot work with the engine's files. The paths are then empty.
	unsupported string
}

func findDisk(ctx context.Context, engine engineclient.CopyEngine) (d disk, err error) {
	info, err := engine.Info(ctx)
	if err != nil {
		return d, err
	}
	root := info.DockerRootDir
	volumes := filepath.Join(root, "volumes")
	// Another engine's directory may have the same path here. Engines before 23 have no file with their id.
	id, err := os.ReadFile(filepath.Join(root, "engine-id"))
	if errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(engine.Address(), "unix:") {
		id = []byte(info.ID)
		_, err = os.Stat(filepath.Join(volumes, "metadata.db"))
	}
	switch {
	case engineclient.Rootless(info):
		d.unsupported = "the Docker Engine is rootless, so its files have other owners on the machine than in " +
			"containers; copy the volume with tar in a container"
	case err != nil || strings.TrimSpace(string(id)) != info.ID:
		d.unsupported = fmt.Sprintf("the miniswarm daemon cannot see the Docker Engine's files in %s; run the daemon "+
			"as root on the engine's machine, and if it runs in a container, mount that directory at the same path",
			root)
	default:
		d.volumes, d.staging, d.home = volumes, volumes, filepath.Join(root, homeName)
		d.uid, d.gid = engineclient.RemappedRoot(info)
		// The engine takes every directory among its volumes for one, so that is only the second choice.
		if !sameMount(root, volumes) {
			d.home = filepath.Join(volumes, "."+homeName)
		}
	}
	return d, nil
}

// sameMount reports whether a rename can lead from one directory to the other.
func sameMount(a, b string) bool {
	var x, y unix.Statx_t
	return unix.Statx(unix.AT_FDCWD, a, 0, unix.STATX_MNT_ID, &x) == nil &&
		unix.Statx(unix.AT_FDCWD, b, 0, unix.STATX_MNT_ID, &y) == nil &&
		x.Mnt_id == y.Mnt_id && x.Dev_major == y.Dev_major && x.Dev_minor == y.Dev_minor
}

// device identifies the file system of a path, or is 0.
func device(path string) uint64 {
	var st unix.Stat_t
	_ = unix.Stat(path, &st)
	return st.Dev
}

var unescapeMount = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountPoints returns a path once for each mount on it, except for mounts of the ignored types.
func mountPoints(ignored ...string) (points []string, err error) {
	table, err := os.ReadFile("/proc/self/mounts")
	for line := range strings.Lines(string(table)) {
		if fields := strings.Split(line, " "); len(fields) > 2 && !slices.Contains(ignored, fields[2]) {
			points = append(points, unescapeMount.Replace(fields[1]))
		}
	}
	return points, err
}

// mountBelow returns a mount point below a directory, or "".
func mountBelow(dir string) (string, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return "", nil // the directory is gone, or the engine's files cannot be seen
	}
	points, err := mountPoints()
	for _, at := range points {
		if strings.HasPrefix(at, dir+"/") {
			return at, nil
		}
	}
	return "", err
}

func (d disk) remap() string {
	if d.uid == 0 && d.gid == 0 {
		return ""
	}
	return fmt.Sprintf("%d.%d", d.uid, d.gid)
}

func (d disk) place(volume string) place {
	if d.home == "" {
		return ""
	}
	return place(filepath.Join(d.home, volume))
}

// scratch returns a directory for the temporary files of a source. A full disk is a reason for a move, so memory stands
// in for it, up to limit: the engine needs that directory too.
func (d disk) scratch() (dir string, limit int64, err error) {
	err = safefile.MkdirAll(d.home, 0o700)
	space, _ := diskspace.Of(d.volumes)
	memory, _ := diskspace.Of(memoryDir)
	full := isFull(err) || space.Inodes > 0 && space.FreeInodes < scratchFiles
	if (full || space.Free < min(scratchBytes, memory.Free)) && unix.Access(memoryDir, unix.W_OK) == nil {
		return memoryDir, max(1, int64(memory.Free/2)), nil
	}
	return d.home, 0, err
}

// makeRoot makes a directory as the engine does for a new volume.
func (d disk) makeRoot(dir string) error {
	if err := safefile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if d.remap() != "" {
		if err := os.Chown(dir, d.uid, d.gid); err != nil {
			return err
		}
	}
	return os.Chmod(dir, 0o755)
}

// checkSpace refuses if so many more bytes do not fit.
func (d disk) checkSpace(bytes int64, purpose string) error {
	free, err := treecopy.Free(d.staging)
	if err != nil || bytes <= 0 || bytes+volumecopy.Headroom <= free {
		return err
	}
	return volumecopy.Refuse(volumecopy.NoSpace, "%s needs %s, but the node has %s free in %s; free some space there",
		purpose, units.BytesSize(float64(bytes+volumecopy.Headroom)), units.BytesSize(float64(free)), d.staging)
}
