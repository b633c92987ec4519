package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// This file injects disk faults into a simulated host: a full disk, a hanging disk, and the loss of unsynced writes in
// a power failure. They require the host to have its own file system, an ext4 image on a loop device.

const (
	// stateDir is the miniswarm daemon's directory in a host's own.
	stateDir = "miniswarm"
	// daemonLock is the file in stateDir that a running daemon locks.
	daemonLock = "daemon.lock"
	// diskFile is the image of the file system of stateDir, if it has its own (Options.DiskMiB).
	diskFile = "miniswarm.img"
	// fillerFile fills that file system.
	fillerFile = ".lab-filler"

	diskFull, diskHangs = "disk full", "disk hangs"
)

// prepareDisk makes a host's own file system once; boot.sh mounts it, and binds its directories to the host's.
func (l *Lab) prepareDisk(ctx context.Context, h hostRecord) error {
	if l.opts.DiskMiB == 0 {
		return nil
	}
	path := l.path(h.Name, diskFile)
	if _, err := os.Lstat(path); err == nil {
		return awaitUnmounted(ctx, path)
	}
	content := path + ".content"
	defer os.RemoveAll(content)
	dirs := []string{stateDir}
	if l.opts.EngineOnDisk {
		dirs = append(dirs, "docker", programsDir)
	}
	for _, dir := range dirs {
		if err := os.MkdirAll(filepath.Join(content, dir), 0o755); err != nil {
			return err
		}
	}
	f, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(int64(l.opts.DiskMiB) << 20); err != nil {
		return err
	}
	// No blocks are reserved for root: the daemon is root.
	if _, err := run(ctx, "", "mkfs.ext4", "-q", "-F", "-m", "0", "-d", content, path+".new"); err != nil {
		return withHint(fmt.Errorf("cannot format its disk of %d MiB: %w", l.opts.DiskMiB, err),
			fmt.Sprintf("Check that %s has that much free space for each host, or use a smaller --disk.",
				filepath.Dir(l.dir)))
	}
	return os.Rename(path+".new", path)
}

// awaitUnmounted waits until no loop device has an image. mount(8) would use that device again, and find the file
// system that the last power cut has shut down.
func awaitUnmounted(ctx context.Context, image string) error {
	return until(ctx, 10*time.Millisecond, func() (bool, error) {
		devices, err := run(ctx, "", "losetup", "--associated", image)
		return devices == "", err
	}, func() error { return fmt.Errorf("a process still has files open on its disk %s", image) })
}

// loseUnsynced makes a host's own disk lose what was not synced, and fail until it is mounted again. The processes of
// the host must not have ended: the unmount would sync.
func (l *Lab) loseUnsynced(h hostRecord) error {
	if l.opts.DiskMiB == 0 || !h.Init.alive() {
		return nil
	}
	// They would act on the disk's errors, which nobody sees in a power cut.
	if err := errors.Join(signalProcess(h.Daemon, sigStop), signalProcess(h.Engine, sigStop)); err != nil {
		return err
	}
	// With Options.DiskSpeed, the host sees another file at the path of the image.
	return shutDownDisk(innerPath(h, l.path(h.Name, stateDir)), innerPath(h, l.path(h.Name, diskFile)))
}

// FillDisk fills the file system of the daemon's state directory. The lab needs Options.DiskMiB for it. FreeDisk ends
// it.
func (l *Lab) FillDisk(ctx context.Context, host string) error {
	return l.injectDiskFault(ctx, host, diskFull, func(at string) error { return fillFile(filepath.Join(at, fillerFile)) })
}

// FreeDisk removes what FillDisk has written.
func (l *Lab) FreeDisk(ctx context.Context, host string) error {
	return l.locked(ctx, host, func() error {
		h, err := l.running(host)
		if err != nil {
			return err
		}
		if err := os.Remove(innerPath(h, l.path(host, stateDir, fillerFile))); errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("nothing to free: 'miniswarm lab fill' has not filled the disk of %s (%w)",
				host, os.ErrNotExist)
		} else if err != nil {
			return withHint(fmt.Errorf("cannot free the space on the disk of %s: %w", host, err),
				l.restartHint(host)+" That mounts its disk again; then repeat this command.")
		}
		if err := safefile.SyncDir(innerPath(h, l.path(host, stateDir))); err != nil { // or Fail would undo it
			return err
		}
		return l.updateHost(ctx, host, func(h *hostRecord) {
			h.Faults = slices.DeleteFunc(h.Faults, func(f string) bool { return f == diskFull })
		})
	})
}

// HangDisk blocks every write and sync on the file system of the daemon's state directory until Resume.
func (l *Lab) HangDisk(ctx context.Context, host string) error {
	return l.injectDiskFault(ctx, host, diskHangs, func(at string) error { return freezeFilesystem(at, true) })
}

func (l *Lab) injectDiskFault(ctx context.Context, host, fault string, do func(at string) error) error {
	if l.opts.DiskMiB == 0 {
		return fmt.Errorf("host %s has no disk of its own: remove the lab with 'miniswarm lab down %s', "+
			"and create it again with 'miniswarm lab up --disk 1024 %[2]s'", host, flagsOf(l.dir))
	}
	return l.injectFault(ctx, host, fault,
		func(_ context.Context, h hostRecord) error { return do(innerPath(h, l.path(host, stateDir))) })
}
