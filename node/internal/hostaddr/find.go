package hostaddr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// Finder chooses the address to advertise if the user has named none.
type Finder func() (netip.Addr, error)

// Towards finds the local address of the route to a manager, as Docker Swarm does. If no route leaves the machine, as
// with an SSH tunnel, it falls back on [Sole].
func Towards(ctx context.Context, managers []string) Finder {
	return func() (netip.Addr, error) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		var failures []error
		for _, manager := range managers {
			ip, err := routeSource(ctx, manager)
			if ip.IsGlobalUnicast() {
				return ip, nil
			}
			failures = append(failures, err)
		}
		ip, err := Sole("join")()
		if unreachable := errors.Join(failures...); err != nil && unreachable != nil { // --advertise-addr cannot help
			return ip, apierror.BadRequest("cannot join the cluster: %v; check the manager's address, "+
				"and this machine's DNS and routes", unreachable)
		}
		return ip, err
	}
}

// routeSource returns the source address of packets to a manager. It prefers IPv4 for a name with both IP versions,
// as init does for an interface.
func routeSource(ctx context.Context, manager string) (netip.Addr, error) {
	addr, err := identity.ParseAddr(manager)
	if err != nil {
		return netip.Addr{}, err
	}
	dialer := net.Dialer{Control: preferLastingSource}
	conn, err := dialer.DialContext(ctx, "udp4", addr) // only looks up the route, and sends nothing
	if err != nil {
		if conn, err = dialer.DialContext(ctx, "udp", addr); err != nil {
			return netip.Addr{}, fmt.Errorf("no route to %s: %w", manager, errors.Unwrap(err))
		}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(), nil
}

// preferLastingSource keeps a socket from choosing a temporary IPv6 address, which expires within days (RFC 5014).
func preferLastingSource(_, _ string, c syscall.RawConn) error {
	const preferPublic = 2 // IPV6_PREFER_SRC_PUBLIC
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublic) // fails for IPv4
	})
}

// Sole finds the machine's address if exactly one interface has one that others could use. Otherwise its error asks
// the user to repeat a miniswarm command.
func Sole(command string) Finder {
	return func() (netip.Addr, error) {
		interfaces, err := net.Interfaces()
		if err != nil {
			return netip.Addr{}, fmt.Errorf("cannot list the network interfaces: %w", err)
		}
		var found []candidate
		for _, iface := range interfaces {
			if iface.Flags&net.FlagLoopback != 0 || iface.Flags&net.FlagUp == 0 || isVirtual(iface.Name) {
				continue
			}
			if ips, err := usable(&iface); err == nil && len(ips) > 0 {
				found = append(found, candidate{ips[0], iface.Name})
			}
		}
		return sole(found, command)
	}
}

type candidate struct {
	ip    netip.Addr
	iface string
}

func (c candidate) private() bool { return !cluster.IsPublic(c.ip) }

func sole(found []candidate, command string) (netip.Addr, error) {
	switch len(found) {
	case 0:
		return netip.Addr{}, apierror.NoSystemAddr.Mark(apierror.BadRequest(
			"could not find the system's IP address - specify one with --advertise-addr"))
	case 1:
		return found[0].ip, nil
	}
	var list []string
	for _, c := range found {
		kind := "public"
		if c.private() {
			kind = "private"
		}
		list = append(list, fmt.Sprintf("%s on %s is %s", c.ip, c.iface, kind))
	}
	example := found[max(0, slices.IndexFunc(found, candidate.private))]
	return netip.Addr{}, apierror.BadRequest("could not choose an IP address to advertise since this system has "+
		"multiple addresses (%s) - specify one with --advertise-addr\n"+
		"Choose one that all other nodes can reach, preferably a private one, and add it to your command:\n"+
		"  miniswarm %s --advertise-addr %s", strings.Join(list, ", "), command, example.ip)
}

// isVirtual reports whether Docker or miniswarm made an interface. Other machines do not reach this one through it.
func isVirtual(name string) bool {
	prefixes := []string{"docker", "br-", "veth", "ms"}
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}
