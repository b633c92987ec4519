package docker

import (
	"context"
	"net"
	"net/netip"

	"github.com/miniswarm/miniswarm/agent/docker/internal/namespaces"
	"github.com/miniswarm/miniswarm/agent/docker/internal/procinfo"
	"github.com/miniswarm/miniswarm/agent/docker/internal/taskfiles"
)

// This file has the public names whose implementation is in a package below internal/. See there for their methods.

// Announce tells a running container's neighbors the addresses of each device that has one of these IPv4 addresses.
// Neighbors learn its MAC address from that, and bridges and VXLAN devices learn where it is.
func Announce(containerID string, pid int, addrs []netip.Addr) error {
	return namespaces.Announce(containerID, pid, addrs)
}

// DialInside connects to a port of a running container, from inside its network namespace. So it also reaches a program
// that listens on localhost only. It tries no other addresses than the container's own.
func DialInside(ctx context.Context, containerID string, pid int, port uint16) (conn *net.TCPConn, err error) {
	return namespaces.DialInside(ctx, containerID, pid, port)
}

// Processes finds the main processes of containers without the engine. Calls may be made concurrently.
type Processes = procinfo.Processes

// LocalProcesses returns the processes of this machine. It keeps a file in stateDir.
func LocalProcesses(stateDir string) Processes { return procinfo.LocalProcesses(stateDir) }

// Listeners returns the TCP ports on which a process listens, each with the number of connections that it has not
// accepted. Ports on loopback addresses are left out. It asks the kernel, because the program would see a test
// connection, and some programs serve only one.
func Listeners(pid int) (map[uint16]int, error) { return procinfo.Listeners(pid) }

// ListenAddresses returns the addresses on which a process listens, by TCP port. Unlike [Listeners], it includes
// loopback addresses.
func ListenAddresses(pid int) (map[uint16][]netip.Addr, error) {
	return procinfo.ListenAddresses(pid)
}

// File is a file made for one task.
type File = taskfiles.File

// Files stores the secrets and configs of tasks, where the engine can mount them into containers: in one directory
// in memory, with a subdirectory for each task. The files of a task are written once, all together, and do not
// change until its container has stopped. They outlast the daemon, because running containers use them. Methods may
// be called concurrently, but for each task one at a time.
type Files = taskfiles.Files

// NewFiles returns the files in dir. It creates nothing: dir is created for the first file. mount then mounts a file
// system in memory there; it may be nil. It is called before the files of each task, and must do nothing if dir is
// mounted.
func NewFiles(dir string, mount func(dir string) error) *Files {
	return taskfiles.NewFiles(dir, mount)
}

// MountMemory mounts a tmpfs on dir, unless there is one. Since Linux 6.4 its pages are never swapped. A process
// that may not mount can use a directory that is on a tmpfs already.
func MountMemory(dir string) error { return taskfiles.MountMemory(dir) }
