package nft

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// While a service's only replica is replaced, new TCP connections are held: they wait instead of being refused
// (hold.go). The rules in this file pass their SYNs to a netfilter queue. Package synqueue releases them when its
// probes find that the new replica listens.

// queueStatements returns two ways to pass a packet to the package synqueue, or to accept it if no daemon runs. A
// kernel without nft_queue may still have the target of iptables.
func queueStatements() []expr.Any {
	var info xt.Unknown // struct xt_NFQ_info_v3, with padding
	for _, field := range []uint16{plan.SYNQueue, 1, uint16(expr.QueueFlagBypass), 0} {
		info = binary.NativeEndian.AppendUint16(info, field)
	}
	return []expr.Any{
		&expr.Queue{Num: plan.SYNQueue, Total: 1, Flag: expr.QueueFlagBypass},
		&expr.Target{Name: "NFQUEUE", Rev: 3, Info: &info},
	}
}

// supportedQueueStatement returns the first of the queueStatements that the kernel accepts, or nil.
func (t *Table) supportedQueueStatement() (expr.Any, error) {
	probe := &nftables.Table{Name: TableName + "-probe", Family: t.table.Family}
	for _, statement := range queueStatements() {
		messages, err := encode(func(c *nftables.Conn) error {
			chain := c.AddChain(&nftables.Chain{Table: c.AddTable(probe), Name: "probe"})
			c.AddRule(&nftables.Rule{Table: probe, Chain: chain, Exprs: []expr.Any{statement}})
			c.DelTable(probe)
			return nil
		})
		if err != nil {
			return nil, err
		}
		if t.transact(messages) == nil {
			return statement, nil
		}
		if err := t.connect(); err != nil { // more responses may arrive on the old socket
			return nil, err
		}
	}
	return nil, nil
}

// QueuesSYNs reports whether the kernel supports the rules for the package synqueue.
func (t *Table) QueuesSYNs() bool { return t.queue != nil }

// queueChains queue the SYNs of held connections. They precede conntrack, so that a SYN is translated by the rules that
// exist when it leaves the queue.
func (f *family) queueChains(statement expr.Any) []baseChain {
	const priority, flagsOffset, ack = -310, 13, 0x10
	tcp, queue, accept := protocol(unix.IPPROTO_TCP), []expr.Any{statement}, verdict(expr.VerdictAccept)
	isProbe := []expr.Any{&expr.Meta{Key: expr.MetaKeyMARK, Register: reg}, equals(host32(plan.MarkQueueProbe))}
	fromLoopback := []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: reg}, equals(deviceName("lo"))}
	fromOwnReplica := []expr.Any{f.loadDestination(reg), f.loadSource(f.afterAddr()), inSet(setNotHeld)}
	rules := slices.Concat([]rule{
		{"most packets need no further rule", match(tcp,
			[]expr.Any{&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: 1}},
			masked([]byte{ack}, []byte{ack}), accept)},
		{"the output hook has seen this packet", match(fromLoopback, accept)},
		{"a replica does not wait for itself", match(tcp, fromOwnReplica, accept)},
	}, f.holdAddresses(queue), f.only(ipv4, exemptDNS()), f.holdPorts(queue))
	return []baseChain{
		{hooked(f.table, "queue-syn", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, priority), rules},
		{hooked(f.table, "queue-own-syn", nftables.ChainTypeFilter, nftables.ChainHookOutput, priority), append([]rule{
			{"a probe opens no connection", match(isProbe, tcp, transport(flagsOffset, ack), verdict(expr.VerdictDrop))},
			{"a probe does not wait", match(isProbe, accept)},
		}, rules...)},
	}
}
