package treecopy

import (
	"encoding/binary"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"
)

// This file decides which files an incremental copy can skip. A stamp is a fingerprint of a file's identity and ctime.
// It is trusted only if every later write is certain to change it.

// stamp sums up a file's identity and change time, which no program can set. While a file keeps the stamp that an
// index has for it, the file is not read again. An index has the stamp 0 for a file that could change and keep its
// stamp.
func (n *node) stamp() int64 {
	var b [5 * 8]byte
	seconds, nanoseconds := n.stat.Ctim.Unix()
	for i, v := range [...]int64{int64(n.stat.Dev), int64(n.stat.Ino), n.stat.Size, seconds, nanoseconds} {
		binary.LittleEndian.PutUint64(b[8*i:], uint64(v))
	}
	return int64(xxh3.Hash(b[:]) | 1)
}

// trust decides, before an open file is read, whether any later change will alter the file's stamp. The time now is
// from before the file was opened.
type trust func(n *node, now time.Time) bool

// fileClock returns the time by the coarse clock that the kernel gives to files.
func fileClock() time.Time {
	var now unix.Timespec
	unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now) // the time 0 would trust no file
	return time.Unix(now.Unix())
}

// olderThanATick is the trust of a target, which only this package writes. A second change within the clock's tick
// gets the same time; git calls such a file "racily clean".
func olderThanATick(n *node, now time.Time) bool {
	changed := time.Unix(n.stat.Ctim.Unix())
	if changed.Nanosecond() == 0 { // the file system may count in seconds
		changed = changed.Add(2 * time.Second)
	}
	return changed.Before(now)
}

// settled returns the trust of a source that is in use.
//
// A write sets the time first and copies its data afterwards, so a file must have been quiet for a while. A write
// through mmap sets the time only if the page was clean, so the file's pages are written back first. That holds on
// the file systems that are listed here. On others, such as tmpfs and NFS, every pass reads every file.
func settled(quiet time.Duration) trust {
	known := map[uint64]bool{}
	return func(n *node, now time.Time) bool {
		reliable, ok := known[n.inode().device]
		if !ok {
			var fs unix.Statfs_t
			if unix.Fstatfs(n.fd, &fs) == nil {
				switch uint32(fs.Type) {
				case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC:
					reliable = true
				}
			}
			known[n.inode().device] = reliable
		}
		if !reliable || !olderThanATick(n, now.Add(-quiet)) {
			return false
		}
		// A slow disk can hold a write up for longer. Unlike a read, the search for data waits for the file's lock.
		n.nextData(0)
		return unix.SyncFileRange(n.fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) == nil
	}
}

// never is the trust under a pause, which must not wait for the disk.
func never(*node, time.Time) bool { return false }
