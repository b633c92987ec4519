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
// enables). The empty name stands for all bridges of the mesh, which costs no more than one.
func (k *Kernel) Hairpin(bridge string) error {
	if bridge != "" {
		if _, err := k.nl.LinkByName(bridge); err != nil {
			return fmt.Errorf("let containers on bridge %s reach their own service: %w", bridge, err)
		}
	}
	ports, err := listComplete(listBridgePorts)
	if err != nil {
		return fmt.Errorf("new containers may not reach their own service yet: list network devices: %w", err)
	}
	var errs []error
	for _, l := range ports {
		port := l.Attrs()
		hasHairpin := port.Protinfo != nil && port.Protinfo.Hairpin
		if hasHairpin || ours(port.Name) {
			continue
		}
		master := k.deviceName(port.MasterIndex)
		isAsked := master == bridge || bridge == ""
		if !isAsked || !strings.HasPrefix(master, bridgePrefix) {
			continue
		}
		if err := ignoreMissing(k.hairpinPort(port.MasterIndex, port.Name)); err != nil {
			errs = append(errs, fmt.Errorf("a container's connections to its own service may fail: "+
				"the kernel refused hairpin mode for device %s on bridge %s: %w", port.Name, master, err))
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
