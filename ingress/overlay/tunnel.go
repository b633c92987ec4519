package overlay

import (
	"errors"
	"fmt"
	"strings"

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

// changedDevice returns the removed flooding entries of the networks in which a peer may have moved between the plain
// device and the tunnel device.
func changedDevice(d plan.Diff) (moved []plan.Forward) {
	added := map[string]bool{}
	for _, f := range d.Forwards.Add {
		added[f.Device] = true
	}
	for _, f := range d.Forwards.Del {
		if plain, isTunnel := strings.CutSuffix(f.Device, plan.TunnelSuffix); f.MAC == (plan.MAC{}) &&
			(isTunnel && added[plain] || added[f.Device+plan.TunnelSuffix]) {
			moved = append(moved, f)
		}
	}
	return moved
}

// forgetLearned removes what a VXLAN device and its bridge have learned about the containers of a peer. Their packets
// would otherwise take the former device for minutes.
func (k *Kernel) forgetLearned(f plan.Forward) error {
	index, err := k.index(f.Device)
	if err != nil {
		return ignoreMissing(err)
	}
	entries, err := k.nl.NeighList(index, unix.AF_BRIDGE)
	err = ignoreInterrupted(err)
	for _, e := range entries {
		if e.State&unix.NUD_PERMANENT == 0 && e.IP.Equal(f.Peer.AsSlice()) {
			onBridge := netlink.Neigh{
				LinkIndex: index, Family: unix.AF_BRIDGE, Flags: unix.NTF_MASTER, HardwareAddr: e.HardwareAddr,
			}
			err = errors.Join(err, ignoreMissing(k.nl.NeighDel(&e)), ignoreMissing(k.nl.NeighDel(&onBridge)))
		}
	}
	if err != nil {
		return fmt.Errorf("forget the MAC addresses behind %v on %s: %w", f.Peer, f.Device, err)
	}
	return nil
}
