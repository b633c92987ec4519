package lab

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
)

// ipv6Of returns the unique local address that belongs to an IPv4 address of a lab, with the same digits:
// fd6d:213:4::11 for 10.213.4.11.
func ipv6Of(addr netip.Addr) netip.Addr {
	if !addr.Is4() {
		return netip.Addr{}
	}
	a := addr.As4()
	return netip.MustParseAddr(fmt.Sprintf("fd6d:%d:%d::%d", a[1], a[2], a[3]))
}

// Subnet6 returns the IPv6 network that the hosts and the machine share.
func (l *Lab) Subnet6() netip.Prefix { return netip.PrefixFrom(l.MachineAddr6(), 64).Masked() }

// MachineAddr6 returns the machine's own IPv6 address in the lab's network.
func (l *Lab) MachineAddr6() netip.Addr { return ipv6Of(l.MachineAddr()) }

// ifIPv6 returns a formatted script for `ip -batch`, or nothing if IPv6 is switched off on this machine.
func ifIPv6(format string, args ...any) string {
	off, err := os.ReadFile("/proc/sys/net/ipv6/conf/default/disable_ipv6")
	if err != nil || strings.TrimSpace(string(off)) != "0" {
		return ""
	}
	return fmt.Sprintf(format, args...)
}
