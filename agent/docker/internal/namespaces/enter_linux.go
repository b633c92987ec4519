package namespaces

import (
	"fmt"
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

// InNetwork runs f on a thread that has the network of a running container.
func InNetwork(containerID string, pid int, f func() error) error {
	namespace, err := openNamespace(containerID, pid, "net")
	if err != nil {
		return fmt.Errorf("find the container's network: %w", err)
	}
	defer unix.Close(namespace)
	return onOwnThread(func() error {
		if err := unix.Setns(namespace, unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the container's network: %w", err)
		}
		return f()
	})
}
