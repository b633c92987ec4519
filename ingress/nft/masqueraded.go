package nft

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// masqueradedClients returns the rule for clients that their entry node has masqueraded, such as containers on docker0.
// Through VXLAN they arrive with that node's address on the ingress network, which a replica would look for on its own
// bridge.
func (f *family) masqueradedClients(base plan.Base) []rule {
	if f == ipv6 {
		return nil
	}
	return []rule{{"clients that their entry node has masqueraded", match(
		connectionMark(plan.MarkSideMask, plan.MarkServing), f.fromIngress(base), []expr.Any{&expr.Masq{}},
	)}}
}

// keepOwnSource returns the rule that keeps the engine from masquerading this node's own connections to replicas, such
// as the proxy's. The kernel forgets a masqueraded connection when its device changes, as from VXLAN to a direct route.
// Only a translation keeps later chains from making theirs, so this one changes nothing.
func (f *family) keepOwnSource(base plan.Base) []rule {
	if f == ipv6 {
		return nil
	}
	return []rule{{"this node keeps its address towards replicas", match(
		f.fromIngress(base), f.destinationIn(base.Ingress), []expr.Any{
			&expr.Fib{Register: reg, ResultADDRTYPE: true, FlagSADDR: true}, equals(host32(unix.RTN_LOCAL)),
			f.loadSource(reg), &expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.table.Family), RegAddrMin: reg},
		},
	)}}
}

func (f *family) fromIngress(base plan.Base) []expr.Any {
	from := f.destinationIn(base.Ingress)
	from[0] = f.loadSource(reg)
	return from
}
