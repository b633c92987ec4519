package firewallcheck

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/internal/command"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file tests a firewall without touching the real network: it copies the machine's devices and the firewall's
// rules into new network namespaces, and sends packets there. A flow is one kind of connection that the cluster needs,
// with its device and addresses (check.go).

// host has the devices and IPv4 addresses of the real machine, without loopback.
type host struct {
	devices   []string
	addresses map[netip.Addr]deviceAddress
}

type deviceAddress struct {
	device string
	prefix netip.Prefix
}

func readHost() (host, error) {
	h := host{addresses: map[netip.Addr]deviceAddress{}}
	devices, err := net.Interfaces()
	if err != nil {
		return h, fmt.Errorf("the daemon cannot list network devices: %w", err)
	}
	names := map[int]string{}
	for _, d := range devices {
		if d.Flags&net.FlagLoopback == 0 {
			h.devices, names[d.Index] = append(h.devices, d.Name), d.Name
		}
	}
	addresses, err := netlink.AddrList(nil, unix.AF_INET)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return h, fmt.Errorf("the daemon cannot list network addresses: %w", err)
	}
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.IPNet.String()); err == nil && names[a.LinkIndex] != "" {
			h.addresses[p.Addr()] = deviceAddress{names[a.LinkIndex], p}
		}
	}
	return h, nil
}

// sandbox is a namespace that stands for the machine, with another namespace behind each device. Its methods move the
// calling thread between these namespaces, and never back to the real one.
type sandbox struct {
	host    host
	machine netns.NsHandle
	behind  map[string]netns.NsHandle // by device
	files   []int                     // namespaces and sockets
}

// farDevice and farMAC belong to the other end of every device.
const farDevice = "far"

var farMAC = plan.MAC{2, 0, 0, 0, 0, 1}

func (s *sandbox) close() {
	for _, fd := range s.files {
		unix.Close(fd)
	}
}

func (s *sandbox) newNamespace() (netns.NsHandle, error) {
	ns, err := netns.New()
	if errors.Is(err, unix.ENOSPC) { // its text would point to the disk
		return ns, errors.New("the test needs more network namespaces than sysctl user.max_net_namespaces allows")
	}
	if err != nil {
		return ns, fmt.Errorf("the kernel refused a network namespace for the test: %w", err)
	}
	s.files = append(s.files, int(ns))
	return ns, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)
}

// build makes the devices and addresses of the flows, and the mesh's own table. Firewalls depend on that table: it
// marks connections, and excludes VXLAN from connection tracking.
func (s *sandbox) build(ctx context.Context, h host, flows []flow) (err error) {
	s.host, s.behind = h, map[string]netns.NsHandle{}
	if s.machine, err = s.newNamespace(); err != nil {
		return err
	}
	var mesh plan.Table
	for _, f := range flows {
		near := f.to.Addr()
		switch f.purpose {
		case dataPath:
			mesh.VXLANPort = f.to.Port()
		case toReplica:
			near, mesh.Ingress = f.network.Gateway, f.network.Subnet
			mesh.Peers = []plan.PeerMark{{Device: f.device, MAC: farMAC, Mark: plan.MarkServing | 1}}
			err = s.connect(f.network.Bridge, near, f.to.Addr())
		}
		if err := errors.Join(err, s.connect(f.device, near, f.from)); err != nil {
			return fmt.Errorf("the daemon cannot create a test copy of device %s: %w", f.device, err)
		}
	}
	table, err := nft.Open()
	if err != nil {
		return err
	}
	defer table.Close()
	return table.Apply(ctx, mesh)
}

// connect gives the machine the address near on a device, and a neighbour with the address far. It leaves the thread
// in the machine's namespace.
func (s *sandbox) connect(device string, near, far netip.Addr) error {
	if _, ok := s.behind[device]; !ok {
		ns, err := s.newNamespace()
		if err != nil {
			return err
		}
		s.behind[device] = ns
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.HardwareAddr = farDevice, farMAC[:]
		attrs.Index = 1000 // the kernel may take a second to activate a pair whose ends have the same index
		pair := &netlink.Veth{LinkAttrs: attrs, PeerName: device, PeerNamespace: netlink.NsFd(s.machine)}
		if err := netlink.LinkAdd(pair); err != nil {
			return err
		}
	}
	return errors.Join(
		configure(s.behind[device], farDevice, far, netlink.Route{Gw: near.AsSlice(), Flags: int(netlink.FLAG_ONLINK)}),
		configure(s.machine, device, near, netlink.Route{Dst: netlink.NewIPNet(far.AsSlice()), Scope: netlink.SCOPE_LINK}))
}

func configure(ns netns.NsHandle, device string, own netip.Addr, route netlink.Route) error {
	if err := netns.Set(ns); err != nil {
		return err
	}
	link, err := netlink.LinkByName(device)
	if err != nil {
		return err
	}
	route.LinkIndex = link.Attrs().Index
	return errors.Join(
		netlink.LinkSetUp(link),
		netlink.AddrReplace(link, &netlink.Addr{IPNet: netlink.NewIPNet(own.AsSlice())}),
		netlink.RouteReplace(&route))
}

// load gives the machine the firewall. nft refuses some rules about devices that do not exist.
func (s *sandbox) load(ctx context.Context, f firewall) error {
	if err := netns.Set(s.machine); err != nil {
		return err
	}
	for _, name := range s.host.devices {
		if !strings.Contains(f.rules, `"`+name+`"`) {
			continue
		}
		err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: name}})
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("the daemon cannot create a test copy of device %s: %w", name, err)
		}
	}
	_, err := command.Output(ctx, f.rules, f.load[0], f.load[1:]...)
	return err
}

// send returns the flows that do not arrive within the limit. After a lost flow it skips those that differ only in
// their source.
func (s *sandbox) send(flows []flow, limit time.Duration) (lost []flow, err error) {
	for _, f := range flows {
		if n := len(lost); n > 0 && lost[n-1].to == f.to && lost[n-1].protocol == f.protocol {
			continue
		}
		arrived, err := s.arrives(f, limit)
		if err != nil {
			return nil, fmt.Errorf("the daemon cannot send a test packet to %v: %w", f.to, err)
		}
		if !arrived {
			lost = append(lost, f)
		}
	}
	return lost, nil
}

// arrives uses poll(2) and not a deadline of package net, which also expires if only this process was delayed.
func (s *sandbox) arrives(f flow, limit time.Duration) (bool, error) {
	target := s.machine
	if f.purpose == toReplica {
		target = s.behind[f.network.Bridge]
	}
	server, err := s.socket(target, f.protocol, f.to)
	if err != nil {
		return false, err
	}
	// Clients stay open until the end. So each has another port, and is a new connection for the firewall.
	client, err := s.socket(s.behind[f.device], f.protocol, netip.AddrPortFrom(f.from, 0))
	if err != nil {
		return false, err
	}
	if f.protocol == plan.UDP {
		// The server then ignores later clients.
		var from unix.Sockaddr
		if from, err = unix.Getsockname(client); err == nil {
			err = errors.Join(unix.Connect(server, from), unix.Sendto(client, []byte{0}, 0, sockaddr(f.to)))
		}
	} else if err = unix.Listen(server, 1); err == nil {
		defer unix.Shutdown(server, unix.SHUT_RDWR) // unlike close, this frees the port while a child is being started
		err = unix.Connect(client, sockaddr(f.to))
	}
	if err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return false, err
	}
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(server), Events: unix.POLLIN}}, int(limit.Milliseconds()))
		if !errors.Is(err, unix.EINTR) {
			return n > 0, err
		}
	}
}

func (s *sandbox) socket(ns netns.NsHandle, protocol plan.Protocol, at netip.AddrPort) (int, error) {
	if err := netns.Set(ns); err != nil {
		return 0, err
	}
	kind := unix.SOCK_STREAM
	if protocol == plan.UDP {
		kind = unix.SOCK_DGRAM
	}
	fd, err := unix.Socket(unix.AF_INET, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	s.files = append(s.files, fd)
	if at.Port() != 0 {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	}
	return fd, errors.Join(err, unix.Bind(fd, sockaddr(at)))
}

func sockaddr(a netip.AddrPort) unix.Sockaddr {
	return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
}
