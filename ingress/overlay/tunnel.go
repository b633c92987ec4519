package overlay

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// A tunnel device is a VXLAN device whose packets pass through WireGuard, because its UDP socket is in WireGuard's
// network namespace. A network can have one beside its plain VXLAN device.

// SetTunnelNamespace names the namespace of WireGuard, in which tunnel devices have their sockets. The caller keeps it
// open until the next call. Without one, no tunnel device is made.
func (k *Kernel) SetTunnelNamespace(ns netns.NsHandle) { k.tunnel = ns }

// addLink makes a VXLAN device in this namespace. Its socket is in the namespace from which it is made.
func (k *Kernel) addLink(link *netlink.Vxlan, tunnel bool) error {
	if !tunnel {
		return k.nl.LinkAdd(link)
	}
	if k.tunnel <= 0 {
		return errors.New("WireGuard is not set up")
	}
	here, err := netns.Get()
	if err != nil {
		return err
	}
	defer here.Close()
	there, err := netlink.NewHandleAt(k.tunnel, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer there.Close()
	link.Namespace = netlink.NsFd(here)
	return there.LinkAdd(link)
}

// inTunnel reports whether a device has its socket in the namespace of WireGuard.
func (k *Kernel) inTunnel(l netlink.Link) bool {
	id, err := k.nl.GetNetNsIdByFd(int(k.tunnel))
	return err == nil && id >= 0 && id == l.Attrs().NetNsID
}

// isolate keeps a bridge that has two VXLAN devices from passing frames between them. Broadcasts would circle for ever.
func (k *Kernel) isolate(o plan.Overlay) error {
	plain, plainErr := k.nl.LinkByName(plan.VXLANName(o.ID))
	tunnel, tunnelErr := k.nl.LinkByName(plan.TunnelName(o.ID))
	if plainErr != nil || tunnelErr != nil {
		return errors.Join(ignoreMissing(plainErr), ignoreMissing(tunnelErr))
	}
	for _, l := range []netlink.Link{plain, tunnel} {
		if l.Attrs().MasterIndex == 0 {
			continue
		}
		if err := k.nl.LinkSetIsolated(l, true); err != nil {
			return fmt.Errorf("isolate bridge port %s: %w", l.Attrs().Name, err)
		}
	}
	return nil
}
