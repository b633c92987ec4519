package namespaces

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Announce tells a running container's neighbors the addresses of each device that has one of these IPv4 addresses. It
// uses gratuitous ARP and its IPv6 counterpart, because the address may have belonged to a task on another node.
// Neighbors learn its MAC address from that, and bridges and VXLAN devices learn where it is.
func Announce(containerID string, pid int, addrs []netip.Addr) error {
	return InNetwork(containerID, pid, func() error {
		devices, err := net.Interfaces()
		if err != nil {
			return fmt.Errorf("list the container's devices: %w", err)
		}
		var errs []error
		for _, device := range devices {
			if err := announceOn(device, addrs); err != nil {
				errs = append(errs, fmt.Errorf("announce on %s: %w", device.Name, err))
			}
		}
		return errors.Join(errs...)
	})
}

// announceOn announces the one of addrs that the device has, if any, and with it the device's IPv6 addresses.
func announceOn(device net.Interface, addrs []netip.Addr) error {
	own, err := device.Addrs()
	if err != nil {
		return err
	}
	var ipv4 netip.Addr
	var ipv6 []netip.Addr
	for _, a := range own {
		prefix, _ := netip.ParsePrefix(a.String()) // an invalid one matches no case
		switch addr := prefix.Addr(); {
		case slices.Contains(addrs, addr):
			ipv4 = addr
		case addr.Is6() && addr.IsGlobalUnicast():
			ipv6 = append(ipv6, addr)
		}
	}
	if !ipv4.IsValid() {
		return nil
	}
	err = announceIPv4(device, ipv4)
	for _, addr := range ipv6 {
		err = errors.Join(err, announceIPv6(device, addr))
	}
	return err
}

// announceIPv4 broadcasts an ARP announcement (RFC 5227).
func announceIPv4(device net.Interface, addr netip.Addr) error {
	socket, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open a packet socket: %w", err)
	}
	defer unix.Close(socket)
	header := []byte{0, 1, 8, 0, 6, 4, 0, 1} // Ethernet, IPv4, the lengths of their addresses, request
	packet := slices.Concat(header, []byte(device.HardwareAddr), addr.AsSlice(), make([]byte, 6), addr.AsSlice())
	return unix.Sendto(socket, packet, 0, &unix.SockaddrLinklayer{
		Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)),
		Ifindex:  device.Index,
		Halen:    6,
		Addr:     [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	})
}

// announceIPv6 sends an unsolicited neighbor advertisement (RFC 4861, section 7.2.6).
func announceIPv6(device net.Interface, addr netip.Addr) error {
	socket, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_ICMPV6)
	if err != nil {
		return fmt.Errorf("open an ICMPv6 socket: %w", err)
	}
	defer unix.Close(socket)
	// Neighbors ignore any other hop limit.
	if err := unix.SetsockoptInt(socket, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255); err != nil {
		return fmt.Errorf("set the hop limit: %w", err)
	}
	// The kernel would log its own copy as an address conflict.
	if err := unix.SetsockoptInt(socket, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_LOOP, 0); err != nil {
		return fmt.Errorf("disable multicast loopback: %w", err)
	}
	header := []byte{136, 0, 0, 0, 0x20, 0, 0, 0} // type, code, a checksum that the kernel fills in, the override flag
	option := []byte{2, 1}                        // target link-layer address, 8 bytes
	packet := slices.Concat(header, addr.AsSlice(), option, []byte(device.HardwareAddr))
	allNodes := &unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(device.Index)}
	return unix.Sendto(socket, packet, 0, allNodes)
}
