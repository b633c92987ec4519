package overlay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Read returns the mesh's objects in the kernel: the correct parts of want, and objects that are not in want. It
// does not read the nftables table.
func (k *Kernel) Read(ctx context.Context, want plan.State) (plan.State, error) {
	var have plan.State
	if k.family == unix.AF_INET { // the devices belong to the state for IPv4
		links, err := listComplete(k.nl.LinkList)
		if err != nil {
			return have, fmt.Errorf("read network devices: %w", err)
		}
		have.Overlays = k.readOverlays(links, want.Overlays)
	}
	names := k.deviceNames()
	for _, step := range []struct {
		what string
		read func() error
	}{
		{"forwarding entries", func() error { return k.readForwards(names, &have) }},
		{"neighbors", func() error { return k.readNeighbors(names, &have) }},
		{"routes", func() error { return k.readRoutes(names, &have) }},
		{"rules", func() error { return k.readRules(&have) }},
		{"addresses", func() error { return k.readAddresses(names, &have) }},
	} {
		if err := ctx.Err(); err != nil {
			return have, err
		}
		if err := step.read(); err != nil {
			return have, fmt.Errorf("read %s: %w", step.what, err)
		}
	}
	for _, s := range want.Sysctls {
		if k.settings.fits(s) {
			have.Sysctls = append(have.Sysctls, s)
		}
	}
	have.Sysctls = append(have.Sysctls, k.settings.unwanted(want.Sysctls)...)
	have.Sort()
	return have, nil
}

// deviceName returns the name of the device with an index, or "" if it is gone. A list of all devices would cost far
// more, because it has their statistics and options, and grows with the number of containers.
func (k *Kernel) deviceName(index int) string {
	request, _ := unix.NewIfreq("") // only a long name is an error
	request.SetUint32(uint32(index))
	if unix.IoctlIfreq(int(k.ioctl.Fd()), unix.SIOCGIFNAME, request) != nil {
		return ""
	}
	return request.Name()
}

// deviceNames returns a deviceName that asks the kernel once for each device.
func (k *Kernel) deviceNames() func(index int) string {
	names := map[int]string{}
	return func(index int) string {
		if _, asked := names[index]; !asked {
			names[index] = k.deviceName(index)
		}
		return names[index]
	}
}

// listComplete repeats a list that changed while the kernel was listing it, because such a list may be incomplete.
// On machines where containers come and go this happens often, but not 20 times in a row.
func listComplete[T any](list func() ([]T, error)) (all []T, err error) {
	for range 20 {
		if all, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return all, err
		}
	}
	return all, fmt.Errorf("the list kept changing, as happens while many containers start or stop: %w", err)
}

// listNeighbors returns the kernel's neighbour table of a family.
func (k *Kernel) listNeighbors(family int) ([]netlink.Neigh, error) {
	return listComplete(func() ([]netlink.Neigh, error) { return k.nl.NeighList(0, family) })
}

// ignoreInterrupted returns nil if err only means that a list may be incomplete. Missing objects are then made
// again, which has no effect.
func ignoreInterrupted(err error) error {
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil
	}
	return err
}

func (k *Kernel) readForwards(names func(int) string, have *plan.State) error {
	if k.family != unix.AF_INET {
		return nil
	}
	entries, err := k.listNeighbors(unix.AF_BRIDGE)
	if ignoreInterrupted(err) != nil {
		return err
	}
	for _, e := range entries {
		peer, ok := netip.AddrFromSlice(e.IP)
		if !ok || !ours(names(e.LinkIndex)) || len(e.HardwareAddr) != 6 || e.State&unix.NUD_PERMANENT == 0 {
			continue
		}
		have.Forwards = append(have.Forwards,
			plan.Forward{Device: names(e.LinkIndex), MAC: plan.MAC(e.HardwareAddr), Peer: peer.Unmap()})
	}
	return nil
}

func (k *Kernel) readNeighbors(names func(int) string, have *plan.State) error {
	entries, err := k.listNeighbors(k.family)
	if ignoreInterrupted(err) != nil {
		return err
	}
	for _, e := range entries {
		addr, ok := netip.AddrFromSlice(e.IP)
		name := names(e.LinkIndex)
		if ok && ours(name) && len(e.HardwareAddr) == 6 && e.State&unix.NUD_PERMANENT != 0 && !addr.IsMulticast() {
			have.Neighbors = append(have.Neighbors,
				plan.Neighbor{Device: name, Addr: addr.Unmap(), MAC: plan.MAC(e.HardwareAddr)})
		}
	}
	return nil
}

func (k *Kernel) readRoutes(names func(int) string, have *plan.State) error {
	routes, err := listComplete(func() ([]netlink.Route, error) {
		return k.nl.RouteListFiltered(k.family,
			&netlink.Route{Protocol: routeProtocol, Table: unix.RT_TABLE_UNSPEC},
			netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
	})
	if ignoreInterrupted(err) != nil {
		return err
	}
	for _, r := range routes {
		via, ok := netip.AddrFromSlice(r.Gw)
		if !ok && k.family == unix.AF_INET {
			continue
		}
		have.Routes = append(have.Routes, plan.Route{
			Table: uint32(r.Table), Dst: prefix(r.Dst), Via: via.Unmap(), Device: names(r.LinkIndex), MTU: r.MTU,
		})
	}
	return nil
}

func prefix(n *net.IPNet) netip.Prefix {
	if n == nil {
		return netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	}
	addr, _ := netip.AddrFromSlice(n.IP)
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(addr.Unmap(), bits)
}

func (k *Kernel) readRules(have *plan.State) error {
	rules, err := listComplete(func() ([]netlink.Rule, error) { return k.nl.RuleList(k.family) })
	if ignoreInterrupted(err) != nil {
		return err
	}
	for _, r := range rules {
		if r.Protocol != routeProtocol {
			continue
		}
		found := plan.Rule{
			Priority: uint32(r.Priority),
			Mark:     r.Mark,
			FromHere: r.IifName == "lo",
			Table:    uint32(r.Table),
		}
		if r.Mask != nil {
			found.Mask = *r.Mask
		}
		if r.Goto > 0 {
			found.Goto = uint32(r.Goto)
		}
		have.Rules = append(have.Rules, found)
	}
	return nil
}
