package overlay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// Watcher collects the kernel's notifications about routes, rules, addresses, devices and settings. systemd-networkd
// deletes routes and rules that it has not made, and udev changes the settings of each new device.
type Watcher struct {
	// C receives a value when there are new notifications. They include those that the mesh has caused.
	C    chan struct{}
	conn *netlink.Conn
	done chan struct{}

	mu     sync.Mutex
	events Events // guarded by mu
}

// Events is a set of notifications.
type Events map[event]bool

// event has as much of a notification as is needed to find the object in a plan.State.
type event struct {
	kind   eventKind
	number uint32 // table of a route, mark of a rule, index of a port's bridge
	addr   netip.Addr
	device string
}

type eventKind int

const (
	irrelevant eventKind = iota
	anythingChanged
	settingChanged
	deviceChanged
	portAdded
	routeDeleted
	ruleDeleted
	addressDeleted
)

// Watch begins to watch the calling thread's network namespace.
func Watch() (*Watcher, error) {
	const settings = 1 << (unix.RTNLGRP_IPV4_NETCONF - 1)
	const ipv6 = 1<<(unix.RTNLGRP_IPV6_RULE-1) | unix.RTMGRP_IPV6_IFADDR | unix.RTMGRP_IPV6_ROUTE
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: settings | ipv6 | unix.RTMGRP_LINK |
		unix.RTMGRP_NEIGH | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV4_ROUTE | unix.RTMGRP_IPV4_RULE})
	if err != nil {
		return nil, fmt.Errorf("watch routes and devices: %w", err)
	}
	w := &Watcher{C: make(chan struct{}, 1), conn: conn, done: make(chan struct{}), events: Events{}}
	go w.receive()
	return w, nil
}

// Close stops watching and waits.
func (w *Watcher) Close() {
	w.conn.Close()
	<-w.done
}

func (w *Watcher) receive() {
	defer close(w.done)
	for {
		messages, err := w.conn.Receive()
		if errors.Is(err, unix.ENOBUFS) { // notifications were lost
			w.add(event{kind: anythingChanged})
		} else if err != nil {
			return
		}
		for _, m := range messages {
			if e := parseEvent(m); e.kind != irrelevant {
				w.add(e)
			}
		}
	}
}

func (w *Watcher) add(e event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events[e] = true
	pacing.Send(w.C)
}

// Take returns the notifications since the last call.
func (w *Watcher) Take() Events {
	w.mu.Lock()
	defer w.mu.Unlock()
	events := w.events
	w.events = Events{}
	return events
}

// parseEvent reads the headers of rtnetlink(7), and the attributes behind them.
func parseEvent(m netlink.Message) event {
	switch m.Header.Type {
	case unix.RTM_NEWNETCONF:
		return event{kind: settingChanged}
	case unix.RTM_DELROUTE:
		if h, a, ok := decode[unix.RtMsg](m); ok && h.Protocol == routeProtocol {
			return event{kind: routeDeleted, number: a.number(unix.RTA_TABLE), addr: a.addr(h.Family, unix.RTA_DST)}
		}
	case unix.RTM_DELRULE:
		if _, a, ok := decode[unix.RtMsg](m); ok { // the header of a rule has the same size
			return event{kind: ruleDeleted, number: a.number(unix.FRA_FWMARK)}
		}
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		h, a, _ := decode[unix.IfAddrmsg](m)
		switch {
		case h.Family == unix.AF_INET6:
			if m.Header.Type == unix.RTM_DELADDR {
				return event{kind: addressDeleted, addr: a.addr(h.Family, unix.IFA_ADDRESS)}
			}
		case h.Prefixlen != 32 || !ownDevice(a.text(unix.IFA_LABEL)):
			return event{kind: anythingChanged} // the kernel deletes routes with an address, without a notification
		case m.Header.Type == unix.RTM_DELADDR:
			return event{kind: addressDeleted, addr: a.addr(h.Family, unix.IFA_LOCAL)}
		}
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		h, a, _ := decode[unix.IfInfomsg](m)
		name := a.text(unix.IFLA_IFNAME)
		// Changes of a port's options, such as hairpin mode, are reported for the family AF_BRIDGE.
		if m.Header.Type == unix.RTM_NEWLINK && h.Family == unix.AF_UNSPEC && strings.HasPrefix(name, "veth") &&
			a.number(unix.IFLA_MASTER) != 0 {
			return event{kind: portAdded, device: name, number: a.number(unix.IFLA_MASTER)}
		}
		// A bridge also has notifications when containers come and go.
		if !strings.HasPrefix(name, bridgePrefix) || h.Flags&unix.IFF_UP == 0 {
			return event{kind: deviceChanged, device: name}
		}
	case unix.RTM_DELNEIGH, unix.RTM_NEWNEIGH:
		h, a, _ := decode[unix.NdMsg](m)
		switch deleted := m.Header.Type == unix.RTM_DELNEIGH; {
		case h.Family == unix.AF_BRIDGE && deleted && h.State&unix.NUD_PERMANENT != 0 && a[unix.NDA_DST] != nil:
			return event{kind: anythingChanged} // a forwarding entry; the mesh deletes one only when a node leaves
		case h.Family != unix.AF_BRIDGE && (deleted || h.State&unix.NUD_FAILED != 0):
			return event{kind: addressDeleted, addr: a.addr(h.Family, unix.NDA_DST)}
		}
	}
	return event{}
}

// attributes are those of one message, by type. A missing attribute has the value zero.
type attributes map[uint16][]byte

func decode[Header any](m netlink.Message) (h Header, a attributes, ok bool) {
	n, err := binary.Decode(m.Data, binary.NativeEndian, &h)
	if err != nil {
		return h, nil, false
	}
	list, err := netlink.UnmarshalAttributes(m.Data[n:])
	a = attributes{}
	for _, one := range list {
		a[one.Type] = one.Data
	}
	return h, a, err == nil
}

func (a attributes) fourBytes(kind uint16) (b [4]byte) {
	copy(b[:], a[kind])
	return b
}

func (a attributes) number(kind uint16) uint32 {
	b := a.fourBytes(kind)
	return binary.NativeEndian.Uint32(b[:])
}

func (a attributes) addr(family uint8, kind uint16) netip.Addr {
	if family != unix.AF_INET6 {
		return netip.AddrFrom4(a.fourBytes(kind))
	}
	var b [16]byte
	copy(b[:], a[kind])
	return netip.AddrFrom16(b)
}

func (a attributes) text(kind uint16) string { return unix.ByteSliceToString(a[kind]) }

// Settings reports whether a kernel setting may have changed.
func (e Events) Settings() bool { return e[event{kind: settingChanged}] }

// Damage reports whether an object of want may be missing or changed. What the mesh has deleted itself is not in want.
func (e Events) Damage(want plan.State) bool {
	device := func(name string) bool { return e[event{kind: deviceChanged, device: name}] }
	address := func(a netip.Addr) bool { return e[event{kind: addressDeleted, addr: a}] }
	return e[event{kind: anythingChanged}] ||
		slices.ContainsFunc(want.Table.Guarded, device) ||
		slices.ContainsFunc(want.Overlays, func(o plan.Overlay) bool { return device(o.Device) || device(o.Bridge) }) ||
		slices.ContainsFunc(want.Addresses, func(a plan.Address) bool { return address(a.Addr) }) ||
		slices.ContainsFunc(want.Neighbors, func(n plan.Neighbor) bool { return address(n.Addr) }) ||
		slices.ContainsFunc(want.Rules, func(r plan.Rule) bool { return e[event{kind: ruleDeleted, number: r.Mark}] }) ||
		slices.ContainsFunc(want.Routes, func(r plan.Route) bool {
			return e[event{kind: routeDeleted, number: r.Table, addr: r.Dst.Addr()}]
		})
}
