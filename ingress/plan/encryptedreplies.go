package plan

import "net/netip"

// encryptedReplies keeps replies to masqueraded clients, such as containers, inside an encrypted ingress network.
// Replies are normally routed by their connection mark. They lose it when a firewall flushes all rules, and then follow
// the main routing table, unencrypted. So these clients do not get their node's address as source, but dummySource,
// whose route leads to a VXLAN device, which has no destination for it.
func (b *builder) encryptedReplies() {
	if !b.encryptsIngress() {
		return
	}
	b.out.Table.Base.Source = dummySource
	b.out.Routes = append(b.out.Routes,
		Route{Table: MainTable, Dst: netip.PrefixFrom(dummySource, 32), Via: dummySource, Device: b.ingress.Device})
}
