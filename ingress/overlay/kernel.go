package overlay

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

const (
	// routeProtocol identifies the mesh's routes and rules ("ip route show proto 109").
	routeProtocol = 109
	// devicePrefix is the prefix of the names of the mesh's VXLAN devices.
	devicePrefix = "msv-"
	bridgePrefix = "msb-"
)

// Kernel changes the network namespace in which it was opened. It is not safe for concurrent use.
type Kernel struct {
	nl       *netlink.Handle
	ioctl    *os.File // a socket for requests about the namespace's devices
	settings *settings
	tunnel   netns.NsHandle
	// family is that of the addresses, neighbors, routes and rules.
	family int
}

// Open opens the kernel's interface. It changes nothing. stateDir stores the original values of settings, for the
// next process. If it is empty, only this process can restore them.
func Open(stateDir string) (*Kernel, error) {
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink socket for routes: %w", err)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		nl.Close()
		return nil, fmt.Errorf("open socket for the names of network devices: %w", err)
	}
	ioctl := os.NewFile(uintptr(fd), "ioctl")
	return &Kernel{family: unix.AF_INET, nl: nl, ioctl: ioctl, settings: newSettings(stateDir)}, nil
}

// Close closes the kernel's interface. All objects stay.
func (k *Kernel) Close() {
	k.nl.Close()
	_ = k.ioctl.Close()
}

// AddDevices makes the devices of networks. If it replaces a device, the kernel removes everything that belonged to
// it. So read the kernel's state again afterwards.
func (k *Kernel) AddDevices(ctx context.Context, overlays []plan.Overlay) error {
	var errs []error
	each(ctx, &errs, overlays, k.addOverlay)
	return errors.Join(errs...)
}

// Add makes all other additions and changes of d. It continues after errors and joins them.
func (k *Kernel) Add(ctx context.Context, d plan.Diff) error {
	var errs []error
	each(ctx, &errs, d.Sysctls.Add, k.settings.set)
	// A changed entry is in both lists, with the same key.
	each(ctx, &errs, d.Forwards.Del, k.deleteForward)
	each(ctx, &errs, d.Forwards.Add, k.addForward)
	each(ctx, &errs, d.Neighbors.Add, k.addNeighbor)
	each(ctx, &errs, d.Routes.Add, k.addRoute)
	each(ctx, &errs, d.Rules.Add, k.addRule)
	each(ctx, &errs, d.Addresses.Add, k.addAddress)
	return errors.Join(errs...)
}

// Delete makes the removals of d. Call it when nothing uses the removed objects.
func (k *Kernel) Delete(ctx context.Context, d plan.Diff) error {
	var errs []error
	each(ctx, &errs, d.Addresses.Del, k.deleteAddress)
	each(ctx, &errs, d.Rules.Del, k.deleteRule)
	each(ctx, &errs, changedDevice(d), k.forgetLearned)
	replaced := map[plan.Route]bool{} // the kernel does not tell routes apart by their MTU
	for _, r := range d.Routes.Add {
		r.MTU = 0
		replaced[r] = true
	}
	each(ctx, &errs, d.Routes.Del, func(r plan.Route) error {
		if r.MTU = 0; replaced[r] {
			return nil
		}
		return k.deleteRoute(r)
	})
	kept := map[string]bool{}
	for _, n := range d.Neighbors.Add {
		kept[n.Device+n.Addr.String()] = true
	}
	each(ctx, &errs, d.Neighbors.Del, func(n plan.Neighbor) error {
		if kept[n.Device+n.Addr.String()] {
			return nil
		}
		return k.deleteNeighbor(n)
	})
	wanted := map[string]bool{}
	for _, s := range d.Sysctls.Add {
		wanted[s.Key] = true
	}
	each(ctx, &errs, d.Sysctls.Del, func(s plan.Sysctl) error {
		if wanted[s.Key] {
			return nil
		}
		return k.settings.restore(s.Key)
	})
	again := map[string]bool{}
	for _, o := range d.Overlays.Add {
		again[o.Device] = true
	}
	each(ctx, &errs, d.Overlays.Del, func(o plan.Overlay) error {
		if again[o.Device] {
			return nil
		}
		return k.deleteOverlay(o)
	})
	return errors.Join(errs...)
}

// each calls f for every element and collects the errors. It stops when ctx ends.
func each[T any](ctx context.Context, errs *[]error, all []T, f func(T) error) {
	for _, v := range all {
		if err := ctx.Err(); err != nil {
			*errs = append(*errs, err)
			return
		}
		if err := f(v); err != nil {
			*errs = append(*errs, err)
		}
	}
}

// index returns the index of a device.
func (k *Kernel) index(name string) (int, error) {
	l, err := k.nl.LinkByName(name)
	if err != nil {
		return 0, err
	}
	return l.Attrs().Index, nil
}

// Has reports whether a device exists.
func (k *Kernel) Has(device string) bool {
	_, err := k.index(device)
	return err == nil
}

func notFound(err error) bool {
	return errors.As(err, new(netlink.LinkNotFoundError)) || errors.Is(err, fs.ErrNotExist) ||
		errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.EADDRNOTAVAIL)
}

func ignoreMissing(err error) error {
	if notFound(err) {
		return nil
	}
	return err
}

func (k *Kernel) forward(f plan.Forward, act func(*netlink.Neigh) error) error {
	i, err := k.index(f.Device)
	if err != nil {
		return err
	}
	return act(&netlink.Neigh{
		LinkIndex: i, Family: unix.AF_BRIDGE, State: unix.NUD_PERMANENT, Flags: unix.NTF_SELF,
		HardwareAddr: f.MAC[:], IP: f.Peer.AsSlice(),
	})
}

func (k *Kernel) addForward(f plan.Forward) error {
	add := k.nl.NeighSet
	if f.MAC == (plan.MAC{}) {
		add = k.nl.NeighAppend // there is one entry for each peer
	}
	err := k.forward(f, add)
	if errors.Is(err, fs.ErrExist) {
		err = nil
	}
	if err != nil {
		return fmt.Errorf("forward MAC address %v on %s to %v: %w", f.MAC, f.Device, f.Peer, err)
	}
	return nil
}

func (k *Kernel) deleteForward(f plan.Forward) error {
	err := ignoreMissing(k.forward(f, k.nl.NeighDel))
	if err != nil {
		return fmt.Errorf("stop forwarding MAC address %v on %s to %v: %w", f.MAC, f.Device, f.Peer, err)
	}
	return nil
}

func (k *Kernel) addNeighbor(n plan.Neighbor) error {
	i, err := k.index(n.Device)
	if err == nil {
		err = k.nl.NeighSet(&netlink.Neigh{
			LinkIndex: i, Family: k.family, State: unix.NUD_PERMANENT, IP: n.Addr.AsSlice(), HardwareAddr: n.MAC[:],
		})
	}
	if err != nil {
		return fmt.Errorf("set neighbor %v on %s: %w", n.Addr, n.Device, err)
	}
	return nil
}

func (k *Kernel) deleteNeighbor(n plan.Neighbor) error {
	i, err := k.index(n.Device)
	if err == nil {
		err = k.nl.NeighDel(&netlink.Neigh{LinkIndex: i, Family: k.family, IP: n.Addr.AsSlice()})
	}
	if ignoreMissing(err) != nil {
		return fmt.Errorf("remove neighbor %v on %s: %w", n.Addr, n.Device, err)
	}
	return nil
}

func (k *Kernel) route(r plan.Route) (*netlink.Route, error) {
	i, err := k.index(r.Device)
	if err != nil {
		return nil, err
	}
	route := &netlink.Route{
		LinkIndex: i, Table: int(r.Table), Protocol: routeProtocol, Dst: ipNet(r.Dst), Gw: r.Via.AsSlice(),
		MTU: r.MTU, MTULock: r.MTU != 0, // IPv6 ignores an unlocked MTU when it forwards
	}
	if r.Via.Is4() {
		route.Flags = int(netlink.FLAG_ONLINK)
	}
	return route, nil
}

func (k *Kernel) addRoute(r plan.Route) error {
	route, err := k.route(r)
	if err == nil {
		err = k.nl.RouteReplace(route)
	}
	if err != nil {
		return fmt.Errorf("set route %v via %v on %s: %w", r.Dst, r.Via, r.Device, err)
	}
	return nil
}

// deleteRoute also specifies the gateway, so that it does not delete a route that has replaced this one.
func (k *Kernel) deleteRoute(r plan.Route) error {
	route, err := k.route(r)
	if err == nil {
		err = k.nl.RouteDel(route)
	}
	if ignoreMissing(err) != nil {
		return fmt.Errorf("remove route %v via %v on %s: %w", r.Dst, r.Via, r.Device, err)
	}
	return nil
}

// actionNothing is the action of a rule that is only a target for others (linux/fib_rules.h, FR_ACT_NOP).
const actionNothing = 3

func (k *Kernel) rule(r plan.Rule) *netlink.Rule {
	n := netlink.NewRule()
	n.Family, n.Priority, n.Protocol = k.family, int(r.Priority), routeProtocol
	if r.Mask != 0 {
		n.Mark, n.Mask = r.Mark, &r.Mask
	}
	if r.FromHere {
		n.IifName = "lo" // how the kernel expresses it
	}
	switch {
	case r.Table != 0:
		n.Table = int(r.Table)
	case r.Goto != 0:
		n.Goto = int(r.Goto)
	case r.Priority == plan.RuleDropReplies:
		n.Type = unix.FR_ACT_BLACKHOLE
	default:
		n.Type = actionNothing
	}
	return n
}

func (k *Kernel) addRule(r plan.Rule) error {
	if err := k.nl.RuleAdd(k.rule(r)); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("add routing rule %d for mark %#x: %w", r.Priority, r.Mark, err)
	}
	return nil
}

func (k *Kernel) deleteRule(r plan.Rule) error {
	if err := ignoreMissing(k.nl.RuleDel(k.rule(r))); err != nil {
		return fmt.Errorf("remove routing rule %d for mark %#x: %w", r.Priority, r.Mark, err)
	}
	return nil
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func ours(name string) bool { return strings.HasPrefix(name, devicePrefix) }

// ownDevice reports whether a device is a VXLAN device or a bridge of the mesh.
func ownDevice(name string) bool { return ours(name) || strings.HasPrefix(name, bridgePrefix) }

// Remove deletes all objects of the mesh, also those of former processes, and restores the changed settings.
func (k *Kernel) Remove(ctx context.Context) error {
	have, err := k.Read(ctx, plan.State{})
	if err != nil {
		return err
	}
	// The kernel deletes forwarding entries with their device.
	return errors.Join(k.Delete(ctx, plan.Compare(have, plan.State{})), k.settings.restoreAll())
}
