package docker

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Announce broadcasts an ARP announcement (RFC 5227) from a running container for each of these IPv4 addresses that it
// has. Neighbors learn its MAC address from that, and bridges and VXLAN devices learn where it is.
func Announce(containerID string, pid int, addrs []netip.Addr) error {
	namespace, err := openNamespace(containerID, pid, "net")
	if err != nil {
		return fmt.Errorf("find the container's network: %w", err)
	}
	defer unix.Close(namespace)
	return onOwnThread(func() error {
		if err := unix.Setns(namespace, unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the container's network: %w", err)
		}
		devices, err := net.Interfaces()
		if err != nil {
			return fmt.Errorf("list the container's devices: %w", err)
		}
		socket, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			return fmt.Errorf("open a packet socket: %w", err)
		}
		defer unix.Close(socket)
		for _, device := range devices {
			if err := announceOn(socket, device, addrs); err != nil {
				return fmt.Errorf("announce on %s: %w", device.Name, err)
			}
		}
		return nil
	})
}

// announceOn announces those of the addresses that the device has.
func announceOn(socket int, device net.Interface, addrs []netip.Addr) error {
	own, err := device.Addrs()
	if err != nil {
		return err
	}
	broadcast := &unix.SockaddrLinklayer{
		Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)),
		Ifindex:  device.Index,
		Halen:    6,
		Addr:     [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	}
	for _, a := range own {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil || !slices.Contains(addrs, prefix.Addr()) {
			continue
		}
		header := []byte{0, 1, 8, 0, 6, 4, 0, 1} // Ethernet, IPv4, the lengths of their addresses, request
		ip := prefix.Addr().AsSlice()
		packet := slices.Concat(header, []byte(device.HardwareAddr), ip, make([]byte, 6), ip)
		if err := unix.Sendto(socket, packet, 0, broadcast); err != nil {
			return err
		}
	}
	return nil
}
