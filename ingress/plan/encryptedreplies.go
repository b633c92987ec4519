package plan

import "net/netip"

// encryptedReplies keeps replies to the cluster's own clients inside an encrypted ingress network. Replies lose their
// mark when a firewall flushes all rules, and then follow the main routing table. So these clients do not get their
// node's address, but one whose route ends at the tunnel device.
func (b *builder) encryptedReplies() {
	if b.ingress == nil || !b.ingress.Tunnel {
		return
	}
	b.out.Table.Base.Source = dummySource
	b.out.Routes = append(b.out.Routes,
		Route{Table: MainTable, Dst: netip.PrefixFrom(dummySource, 32), Via: dummySource, Device: b.ingress.Device})
}
