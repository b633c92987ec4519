package overlay

import (
	"errors"
	"fmt"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Hairpin lets containers on a bridge reach themselves through the mesh. Such a packet must leave through the bridge
// port from which it came. That happens if bridged packets pass the firewall (bridge-nf-call-iptables, which Docker
// enables).
func (k *Kernel) Hairpin(bridge string) error {
	b, err := k.nl.LinkByName(bridge)
	if err != nil {
		return fmt.Errorf("let containers on bridge %s reach their own service: %w", bridge, err)
	}
	links, err := listComplete(listBridgePorts)
	if err != nil {
		return fmt.Errorf("new containers on bridge %s may not reach their own service yet: list network devices: %w",
			bridge, err)
	}
	var errs []error
	for _, l := range links {
		if l.Attrs().MasterIndex != b.Attrs().Index || ours(l.Attrs().Name) {
			continue
		}
		if p := l.Attrs().Protinfo; p != nil && p.Hairpin {
			continue
		}
		if err := ignoreMissing(k.hairpinPort(b.Attrs().Index, l.Attrs().Name)); err != nil {
			errs = append(errs, fmt.Errorf("a container's connections to its own service may fail: "+
				"the kernel refused hairpin mode for device %s on bridge %s: %w", l.Attrs().Name, bridge, err))
		}
	}
	return errors.Join(errs...)
}

// listBridgePorts lists the ports of all bridges in the calling thread's network namespace. Unlike the library's list
// of devices, it has their options, and no statistics.
func listBridgePorts() (ports []netlink.Link, err error) {
	request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	request.AddData(nl.NewIfInfomsg(unix.AF_BRIDGE))
	messages, err := request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	if err != nil {
		return nil, err
	}
	for _, m := range messages {
		port, err := netlink.LinkDeserialize(&unix.NlMsghdr{Type: unix.RTM_NEWLINK}, m)
		if err != nil {
			return nil, err
		}
		ports = append(ports, port)
	}
	return ports, nil
}

// HairpinNew is [Kernel.Hairpin] for the containers that have just joined an overlay network. One may need its own
// service to become healthy, and then no change of the routes follows.
func (k *Kernel) HairpinNew(events Events) error {
	var errs []error
	for e := range events {
		if e.kind != portAdded {
			continue
		}
		if err := ignoreMissing(k.hairpinPort(int(e.number), e.device)); err != nil {
			errs = append(errs, fmt.Errorf("set hairpin mode for device %s: %w", e.device, err))
		}
	}
	return errors.Join(errs...)
}

func (k *Kernel) hairpinPort(bridgeIndex int, name string) error {
	bridge, err := k.nl.LinkByIndex(bridgeIndex)
	if err != nil || !strings.HasPrefix(bridge.Attrs().Name, bridgePrefix) {
		return err
	}
	port, err := k.nl.LinkByName(name)
	if err != nil || port.Attrs().MasterIndex != bridgeIndex || port.Type() != "veth" {
		return err
	}
	return k.nl.LinkSetHairpin(port, true)
}
