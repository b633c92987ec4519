package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// This file slows the disk of a simulated host. The loop device then stands on a file that a process serves through
// FUSE (diskserver_linux.go). The kernel's I/O throttling cannot delay a sync, and with cgroup v1 it misses buffered
// writes.

// DiskSpeed is the speed of a disk with one queue for reads, writes and flushes. A zero field is no limit.
type DiskSpeed struct {
	BytesPerSecond int64
	IOPS           int
	// Sync is how long an fsync takes at least, if it changes the file's metadata, as an append does. ext4 flushes the
	// disk twice for that, and once for an fdatasync of data that was overwritten in place.
	Sync time.Duration
}

// CloudDisk returns the speed of a small cloud machine's disk.
func CloudDisk() DiskSpeed {
	return DiskSpeed{BytesPerSecond: 125e6, IOPS: 3000, Sync: 2 * time.Millisecond}
}

// transfer returns how long a read or write takes.
func (s DiskSpeed) transfer(bytes int) (d time.Duration) {
	if s.BytesPerSecond > 0 {
		d = time.Duration(bytes) * time.Second / time.Duration(s.BytesPerSecond)
	}
	if s.IOPS > 0 {
		d = max(d, time.Second/time.Duration(s.IOPS))
	}
	return d
}

// flush returns how long a flush takes.
func (s DiskSpeed) flush() time.Duration { return s.Sync / 2 }

const (
	diskSlow = "disk slow"
	// slowFile, in a host's directory, has the speed that SlowDisk has set.
	slowFile = "disk-speed.json"
	// diskServerName is the name under which a program that links this package serves a disk.
	diskServerName = "miniswarm-lab-disk"
)

// SlowDisk gives a host's disk another speed until Resume. The lab needs Options.DiskSpeed for it.
func (l *Lab) SlowDisk(ctx context.Context, host string, speed DiskSpeed) error {
	if l.opts.DiskSpeed == (DiskSpeed{}) {
		return fmt.Errorf("cannot slow the disk of %s: lab %s was made without Options.DiskSpeed", host, l.name)
	}
	return l.injectFault(ctx, host, diskSlow, func(context.Context, hostRecord) error {
		text, err := json.Marshal(speed)
		if err != nil {
			return err
		}
		return safefile.WriteUnsynced(l.path(host, slowFile), text, 0o644)
	})
}

// currentSpeed returns the speed that SlowDisk has set for the host in dir, or else usual.
func currentSpeed(dir string, usual DiskSpeed) DiskSpeed {
	var slow DiskSpeed
	if text, err := os.ReadFile(filepath.Join(dir, slowFile)); err != nil || json.Unmarshal(text, &slow) != nil {
		return usual
	}
	return slow
}

// startDiskServer starts the process that serves a host's disk, and returns the FUSE connection for boot.sh to mount.
// The server begins when mounted is closed, and ends with the mount. It is not a goroutine, because a lab outlives
// its creator, and because a process that waits for its own FUSE file cannot be killed.
func (l *Lab) startDiskServer(h hostRecord, log *os.File) (connection, mounted *os.File, err error) {
	speed, err := json.Marshal(l.opts.DiskSpeed)
	if err != nil {
		return nil, nil, err
	}
	if connection, err = openFUSE(); err != nil {
		return nil, nil, withHint(fmt.Errorf("give the disk its speed: %w", err), "Options.DiskSpeed needs FUSE.")
	}
	wait, mounted, err := os.Pipe()
	if err != nil {
		connection.Close()
		return nil, nil, err
	}
	defer wait.Close()
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{diskServerName, l.path(h.Name), string(speed)}, Dir: "/",
		Env: l.environment(), Stdin: wait, Stderr: log, ExtraFiles: []*os.File{connection}, SysProcAttr: detachedAttr(),
	}
	closeInheritedOnExec()
	if err := cmd.Start(); err != nil {
		connection.Close()
		mounted.Close()
		return nil, nil, fmt.Errorf("start the server of the disk: %w", err)
	}
	l.reap(cmd)
	return connection, mounted, nil
}
