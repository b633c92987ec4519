package nft

import (
	"github.com/google/nftables/expr"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// masqueradedClients returns the rule for clients that their entry node has masqueraded, such as containers on docker0.
// Through VXLAN they arrive with that node's address on the ingress network, which a replica would look for on its own
// bridge.
func (f *family) masqueradedClients(base plan.Base) []rule {
	if f == ipv6 {
		return nil
	}
	fromIngress := f.destinationIn(base.Ingress)
	fromIngress[0] = f.loadSource(reg)
	return []rule{{"clients that their entry node has masqueraded", match(
		connectionMark(plan.MarkSideMask, plan.MarkServing), fromIngress, []expr.Any{&expr.Masq{}},
	)}}
}
