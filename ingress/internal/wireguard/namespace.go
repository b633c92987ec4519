package wireguard

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/internal/command"
)

// namespace is the network namespace of the WireGuard device.
type namespace struct {
	fd netns.NsHandle
	nl *netlink.Handle
}

// openNamespace opens the namespace that is mounted at path, or makes and mounts one. The mount keeps the namespace
// while no daemon runs. With an empty path, the namespace ends with this process.
func openNamespace(path string) (*namespace, error) {
	n := &namespace{fd: netns.None()}
	err := command.InNewNamespace(func() (err error) {
		if err := enterOrMount(path); err != nil {
			return err
		}
		// A relay forwards packets through the device that they came from. Fragments of lost packets must expire
		// before they fill the memory for reassembly.
		for key, value := range map[string]string{
			"ip_forward": "1", "conf/all/send_redirects": "0", "conf/default/send_redirects": "0", "ipfrag_time": "2",
		} {
			if err := os.WriteFile("/proc/sys/net/ipv4/"+key, []byte(value), 0o644); err != nil {
				return err
			}
		}
		if n.fd, err = netns.Get(); err != nil {
			return err
		}
		if n.nl, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
			n.fd.Close()
		}
		return err
	})
	if errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w (the daemon needs root; in a container, a privileged one)", err)
	}
	if err != nil {
		return nil, fmt.Errorf("open the network namespace of WireGuard: %w", err)
	}
	return n, nil
}

func enterOrMount(path string) error {
	switch {
	case path == "":
		return nil
	case isNamespace(path):
		fd, err := netns.GetFromPath(path)
		if err != nil {
			return err
		}
		defer fd.Close()
		return netns.Set(fd)
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
		return err
	}
	if err := unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount the namespace at %s: %w", path, err)
	}
	return nil
}

func isNamespace(path string) bool {
	var stat unix.Statfs_t
	return unix.Statfs(path, &stat) == nil && stat.Type == unix.NSFS_MAGIC
}

// do calls f on a thread in the namespace.
func (n *namespace) do(f func() error) error {
	return command.InNewNamespace(func() error {
		if err := netns.Set(n.fd); err != nil {
			return err
		}
		return f()
	})
}

func (n *namespace) close() {
	n.nl.Close()
	n.fd.Close()
}

// removeNamespace removes the namespace at path, if there is one.
func removeNamespace(path string) error {
	if isNamespace(path) {
		// A container that has mounted /run keeps the namespace. It must not keep the device and its port.
		n, err := openNamespace(path)
		if err != nil {
			return err
		}
		defer n.close()
		if link, err := n.nl.LinkByName(deviceName); err == nil {
			if err := n.nl.LinkDel(link); err != nil {
				return fmt.Errorf("remove the WireGuard device: %w", err)
			}
		}
		if err := unix.Unmount(path, unix.MNT_DETACH); err != nil {
			return fmt.Errorf("unmount %s: %w", path, err)
		}
		defer os.Remove(filepath.Dir(path)) // fails while the directory has secrets
	}
	return removeFile(path)
}

func removeFile(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
