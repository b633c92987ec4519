package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/miniswarm/miniswarm/ingress/internal/command"
	"github.com/miniswarm/miniswarm/ingress/internal/portfilter"
	"github.com/miniswarm/miniswarm/ingress/overlay"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// PortRestriction says what the administrator's iptables rules do to some published ports.
type PortRestriction = portfilter.Finding

// The kinds of a PortRestriction.
const (
	PortRestricted      = portfilter.Restricted
	PortClosed          = portfilter.Closed
	PortOpenOverIPv6    = portfilter.OpenOverIPv6
	PortMissedByRules   = portfilter.Missed
	PortMayBeRestricted = portfilter.Uncertain
)

// PortRestrictions checks the published ports against the iptables rules of the calling thread's network
// namespace. It leaves out ports without a replica. hostMode has the ports that the engine publishes for tasks, each
// with an address.
func (m *Mesh) PortRestrictions(ctx context.Context, hostMode []plan.PortKey) ([]PortRestriction, error) {
	m.mu.Lock()
	four, six := portPaths(m.want), portPaths(m.ipv6.want)
	if len(six) == 0 || !m.ipv6.known {
		for key := range m.ipv6.proxies {
			six = append(six, portfilter.Port{PortKey: key, Unmarked: true})
		}
	}
	m.mu.Unlock()
	if len(four)+len(hostMode) == 0 {
		return nil, nil
	}
	host, err := readInterfaces()
	if err != nil {
		return nil, err
	}
	if host.IPv4, err = m.firewall.savedRules(ctx); err != nil {
		return nil, err
	}
	if len(six)+len(hostMode) > 0 && overlay.HasIPv6() {
		if host.IPv6, err = m.ipv6.firewall.savedRules(ctx); err != nil {
			return nil, err
		}
	}
	for _, key := range hostMode {
		if key.Addr.Is4() {
			four = append(four, host.IPv4.HostModePort(key))
		} else {
			six = append(six, host.IPv6.HostModePort(key))
		}
	}
	return host.Check(four, six), nil
}

func (f *firewall) savedRules(ctx context.Context) (portfilter.Rules, error) {
	saved, err := command.Output(ctx, "", f.command()+"-save")
	if err != nil && !errors.Is(err, exec.ErrNotFound) {
		return nil, err
	}
	return portfilter.Parse(saved)
}

// portPaths returns the published ports, each with one replica per output interface.
func portPaths(s plan.State) (all []portfilter.Port) {
	devices := map[netip.Addr]string{}
	for _, r := range s.Routes {
		if r.Table == plan.MainTable {
			devices[r.Dst.Addr()] = r.Device
		}
	}
	for _, p := range s.Table.Ports {
		port := portfilter.Port{PortKey: p.PortKey}
		for _, to := range p.Backends {
			out := cmp.Or(devices[to.Addr()], s.Table.Bridge)
			if !slices.ContainsFunc(port.Paths, func(other portfilter.Path) bool { return other.Out == out }) {
				port.Paths = append(port.Paths, portfilter.Path{To: to, Out: out})
			}
		}
		all = append(all, port)
	}
	return all
}

// containerInterface matches the devices of the mesh, and the bridges that the engine names itself.
var containerInterface = regexp.MustCompile(`^(ms[bv]-.*|docker_gwbridge|br-[0-9a-f]{12})$`)

// readInterfaces describes the machine's interfaces, without those of containers and overlay networks.
func readInterfaces() (host portfilter.Host, err error) {
	links, err := netlink.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return host, fmt.Errorf("list network interfaces: %w", err)
	}
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return host, fmt.Errorf("list network addresses: %w", err)
	}
	byIndex := map[int][]netip.Addr{}
	for _, a := range addresses {
		if addr, ok := netip.AddrFromSlice(a.IP); ok {
			byIndex[a.LinkIndex] = append(byIndex[a.LinkIndex], addr.Unmap())
		}
	}
	for _, link := range links {
		name, addrs := link.Attrs().Name, byIndex[link.Attrs().Index]
		switch {
		case name == "lo", containerInterface.MatchString(name), !slices.ContainsFunc(addrs, netip.Addr.IsGlobalUnicast):
		case name == "docker0":
			host.DefaultBridge = addrs[0] // the kernel lists IPv4 first
		default:
			host.Interfaces = append(host.Interfaces, portfilter.Interface{Name: name, Addrs: addrs})
		}
	}
	return host, nil
}
