package plan

import "net/netip"

// MarkOversized is the mark of a packet that does not fit the underlay with its VXLAN headers, and the number of the
// routing table for it. It is among the marks of package plan. Its lowest bit is 0, because WireGuard's network
// namespace uses that bit.
const MarkOversized uint32 = 0x6d000004

// VXLANOverhead returns the number of bytes that VXLAN adds to an IP packet on its way to a machine's address.
func VXLANOverhead(underlay netip.Addr) int {
	if underlay.Is6() {
		return 70
	}
	return 50
}
