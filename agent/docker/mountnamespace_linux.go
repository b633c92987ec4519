package docker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strings"

	"github.com/docker/docker/api/types/container"
	"golang.org/x/sys/unix"
)

// openNamespace returns a file descriptor of a namespace of a container's process. kind is its name in /proc/PID/ns.
func openNamespace(containerID string, pid int, kind string) (int, error) {
	process, err := os.OpenRoot(fmt.Sprint("/proc/", pid))
	if err != nil {
		return -1, err
	}
	defer process.Close()
	// If the engine is in another PID namespace, the number is that of some other process here.
	if groups, err := process.ReadFile("cgroup"); err != nil || !strings.Contains(string(groups), containerID) {
		return -1, fmt.Errorf("process %d is not the container's", pid)
	}
	dir, err := process.Open(".")
	if err != nil {
		return -1, err
	}
	defer dir.Close()
	namespace, err := unix.Openat(int(dir.Fd()), "ns/"+kind, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open the container's %s namespace: %w", kind, err)
	}
	return namespace, nil
}

// inMountNamespace runs f on a thread that has the mounts and the root directory of a running container.
func inMountNamespace(c container.InspectResponse, f func() error) error {
	namespace, err := openNamespace(c.ID, c.State.Pid, "mnt")
	if err != nil {
		return err
	}
	defer unix.Close(namespace)
	return onOwnThread(func() error {
		err := unix.Unshare(unix.CLONE_FS) // setns refuses a thread that shares its root directory
		if err == nil {
			err = unix.Setns(namespace, unix.CLONE_NEWNS)
		}
		if err != nil {
			return fmt.Errorf("enter the container's mount namespace: %w", err)
		}
		return f()
	})
}

// onOwnThread runs f on a thread that ends afterwards.
func onOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != unix.Getpid() {
			done <- f()
			return
		}
		// The main thread never ends, and /proc/self shows its namespaces. While it is locked, f gets another one.
		defer runtime.UnlockOSThread()
		done <- onOwnThread(f)
	}()
	return <-done
}

// statInContainer returns the file that a running container has at a path.
func statInContainer(c container.InspectResponse, path string) (info fs.FileInfo, err error) {
	err = inMountNamespace(c, func() (err error) {
		info, err = os.Stat(path)
		return err
	})
	return info, err
}

// replaceSocket mounts a socket of this machine in a running container, in place of one that was deleted.
func replaceSocket(c container.InspectResponse, socket string, m container.MountPoint) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, socket, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return fmt.Errorf("make a mount of %s: %w", socket, err)
	}
	defer unix.Close(tree)
	err = inMountNamespace(c, func() error {
		old, err := os.Stat(m.Destination)
		if err != nil {
			return err
		}
		if old.Mode().Type() != fs.ModeSocket || !isDeleted(old) {
			return errors.New("the container has something other than an old socket there")
		}
		// The kernel mounts nothing on a deleted file.
		if err := unix.Unmount(m.Destination, unix.MNT_DETACH); err != nil {
			return err
		}
		const flags = unix.MOVE_MOUNT_F_EMPTY_PATH | unix.MOVE_MOUNT_T_SYMLINKS
		if err := unix.MoveMount(tree, "", unix.AT_FDCWD, m.Destination, flags); err != nil {
			return err
		}
		err = unix.Mount("", m.Destination, "", unix.MS_PRIVATE, "")
		if err == nil && !m.RW {
			err = unix.Mount("", m.Destination, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
		}
		if err != nil { // the container must not keep more than it asked for
			return errors.Join(err, unix.Unmount(m.Destination, unix.MNT_DETACH))
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("mount %s at %s: %w", socket, m.Destination, err)
	}
	return nil
}
