package overlay

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// address returns the netlink form of a virtual IP. It has the longest prefix, which distinguishes it from the engine's
// address. Its scope must be global, because the kernel lists addresses of narrower scopes first. An engine that
// restarts takes the first address in its subnet for the bridge's own, and removes the network if that is wrong.
func address(a plan.Address) *netlink.Addr {
	addr := &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(a.Addr, a.Addr.BitLen()))}
	if a.Addr.Is6() {
		// Every node has the address. Without a preferred lifetime, the kernel does not choose it as a source.
		const forever = min(math.MaxUint32, math.MaxInt)
		addr.Flags, addr.ValidLft = unix.IFA_F_NODAD|unix.IFA_F_NOPREFIXROUTE, forever
	}
	return addr
}

func (k *Kernel) addAddress(a plan.Address) error {
	link, err := k.nl.LinkByName(a.Device)
	if err == nil {
		err = k.nl.AddrAdd(link, address(a))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("add virtual IP %v to %s: %w", a.Addr, a.Device, err)
	}
	return nil
}

func (k *Kernel) deleteAddress(a plan.Address) error {
	link, err := k.nl.LinkByName(a.Device)
	if err == nil {
		err = k.nl.AddrDel(link, address(a))
	}
	if ignoreMissing(err) != nil {
		return fmt.Errorf("remove virtual IP %v from %s: %w", a.Addr, a.Device, err)
	}
	return nil
}

func (k *Kernel) readAddresses(names func(int) string, have *plan.State) error {
	all, err := listComplete(func() ([]netlink.Addr, error) { return k.nl.AddrList(nil, k.family) })
	if ignoreInterrupted(err) != nil {
		return err
	}
	for _, a := range all {
		p := prefix(a.IPNet)
		if name := names(a.LinkIndex); ownDevice(name) && p.IsSingleIP() {
			have.Addresses = append(have.Addresses, plan.Address{Device: name, Addr: p.Addr()})
		}
	}
	return nil
}
