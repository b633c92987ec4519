package volumereport

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/docker/docker/api/types/volume"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
)

const (
	// maxDepth bounds the open directories. Files that lie deeper are not counted.
	maxDepth = 128
	// namesAtOnce bounds the memory for a large directory.
	namesAtOnce = 256
	// blockSize is the unit of st_blocks on every file system.
	blockSize = 512
)

// filesOf returns the directory with a volume's files, and false if they cannot be reached now.
func filesOf(v *volume.Volume) (string, bool) {
	dir, mustBeMounted := directory(v)
	var self, parent unix.Stat_t
	if mustBeMounted &&
		(unix.Stat(dir, &self) != nil || unix.Stat(filepath.Dir(dir), &parent) != nil || self.Dev == parent.Dev) {
		return "", false
	}
	return dir, true
}

// diskUsage returns the space that a volume's files take, as 'du' does, or cluster.UnknownSize.
func diskUsage(ctx context.Context, v *volume.Volume) int64 {
	dir, ok := filesOf(v)
	if !ok {
		return cluster.UnknownSize
	}
	var file unix.Stat_t
	if unix.Stat(dir, &file) == nil && file.Mode&unix.S_IFMT == unix.S_IFREG {
		return max(file.Blocks*blockSize, 1)
	}
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return cluster.UnknownSize
	}
	size, err := usageBelow(ctx, fd, 0)
	if err != nil {
		return cluster.UnknownSize
	}
	return size
}

// usageBelow measures a directory and closes it. Containers change the files meanwhile, so it skips what has vanished,
// and never follows a link. It stays on one file system.
func usageBelow(ctx context.Context, fd, depth int) (size int64, err error) {
	dir := os.NewFile(uintptr(fd), "volume")
	defer dir.Close()
	var self unix.Stat_t
	if err := unix.Fstat(fd, &self); err != nil {
		return 0, err
	}
	for ctx.Err() == nil {
		names, err := dir.Readdirnames(namesAtOnce)
		if err == io.EOF || os.IsNotExist(err) {
			return size, nil
		} else if err != nil {
			return 0, err
		}
		for _, name := range names {
			var st unix.Stat_t
			if unix.Fstatat(fd, name, &st, unix.AT_SYMLINK_NOFOLLOW) != nil {
				continue
			}
			if st.Mode&unix.S_IFMT != unix.S_IFDIR {
				size += st.Blocks * blockSize / max(int64(st.Nlink), 1) // each hard link has its share
				continue
			}
			if size += st.Blocks * blockSize; depth == maxDepth || st.Dev != self.Dev {
				continue
			}
			sub, err := unix.Openat(fd, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
			if err != nil {
				continue
			}
			below, err := usageBelow(ctx, sub, depth+1)
			if err != nil {
				return 0, err
			}
			size += below
		}
		size = max(size, 1) // files without blocks are data, too
	}
	return 0, ctx.Err()
}

// diskOf returns the space of the file system that holds a volume, zero if that is unknown.
func diskOf(v *volume.Volume) Disk {
	var fs unix.Statfs_t
	if dir, ok := filesOf(v); !ok || unix.Statfs(dir, &fs) != nil {
		return Disk{}
	}
	unit := int64(fs.Frsize)
	return Disk{Free: int64(fs.Bavail) * unit, Total: int64(fs.Blocks-fs.Bfree+fs.Bavail) * unit}
}
