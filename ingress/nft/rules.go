package nft

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file defines the mesh's nftables sets and rules. A slot here is an index in a port's map of backends, not the
// slot of a task. Each new connection picks one slot. The entry node is the one to which the client has connected. A
// connection has MarkEntry there, and MarkServing on the replica's node if that is another one. Held connections wait
// while a service's only replica is replaced (hold.go).

// TableName is the name of the mesh's two tables. The one of family ip has all rules of the mesh. The one of family
// bridge keeps ARP packets for virtual IPs on their node, and containers apart on the ingress network.
const TableName = "miniswarm"

var (
	table       = &nftables.Table{Name: TableName, Family: nftables.TableFamilyIPv4}
	bridgeTable = &nftables.Table{Name: TableName, Family: nftables.TableFamilyBridge}
)

// Names of the shared sets and maps. Each port also has its own map.
const (
	setDispatch  = "dispatch"  // protocol . port : chain of the port
	setPublished = "published" // protocol . port
	setPeers     = "peers"     // device . MAC : mark
	setInside    = "inside"    // sources to masquerade
	setLoops     = "loops"     // source . backend to masquerade
	setGuarded   = "guarded"   // devices with route_localnet
	setBridges   = "bridges"   // bridge . the same bridge

	setVirtualDispatch = "virtual-dispatch" // virtual IP : its chain
	setVirtuals        = "virtuals"         // virtual IPs
	setVirtualsBridged = "kept"             // the same, of family bridge
)

var (
	typePort      = nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService)
	typeNeighbour = nftables.MustConcatSetType(nftables.TypeIFName, nftables.TypeEtherAddr)
	typeDevices   = nftables.MustConcatSetType(nftables.TypeIFName, nftables.TypeIFName)
)

// sharedSets returns the sets and maps that exist once.
func (f *family) sharedSets() []*nftables.Set {
	sets := []*nftables.Set{
		{
			Table:         f.table,
			Name:          setDispatch,
			IsMap:         true,
			Concatenation: true,
			KeyType:       typePort,
			DataType:      nftables.TypeVerdict,
		},
		{Table: f.table, Name: setPublished, Concatenation: true, KeyType: typePort},
		{
			Table:         f.table,
			Name:          setPeers,
			IsMap:         true,
			Concatenation: true,
			KeyType:       typeNeighbour,
			DataType:      nftables.TypeMark,
		},
		{
			Table:        f.table,
			Name:         setInside,
			Interval:     true,
			KeyByteOrder: binaryutil.BigEndian,
			KeyType:      f.addrType,
		},
		{Table: f.table, Name: setBridges, Concatenation: true, KeyType: typeDevices},
		{Table: f.table, Name: setLoops, Concatenation: true, KeyType: f.addrAnd(f.addrType)},
		{Table: f.table, Name: setGuarded, KeyByteOrder: binaryutil.NativeEndian, KeyType: nftables.TypeIFName},
		{
			Table:    f.table,
			Name:     setVirtualDispatch,
			IsMap:    true,
			KeyType:  f.addrType,
			DataType: nftables.TypeVerdict,
		},
		{Table: f.table, Name: setVirtuals, KeyType: f.addrType},
		{Table: f.bridgeTable, Name: setVirtualsBridged, KeyType: f.addrType},
		f.selfSet(),
	}
	sets = slices.Concat(sets, f.boundSets(), f.memberSets(), f.exemptSets(), f.heldSets())
	if f == ipv6 {
		sets = append(sets, &nftables.Set{
			Table: f.table, Name: setEntries, IsMap: true,
			KeyByteOrder: binaryutil.NativeEndian, KeyType: nftables.TypeMark, DataType: f.addrType,
		})
	}
	return sets
}

func (f *family) sharedSet(name string) *nftables.Set {
	for _, s := range f.sharedSets() {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// baseChain is a chain that is attached to a hook of the kernel, with its rules.
type baseChain struct {
	chain *nftables.Chain
	rules []rule
}

// baseChains returns the rules that do not depend on the published ports. Priorities order them among other
// programs' chains: translation is just before Docker's (-100 and 100), marks are set before translation, and
// untracked packets are selected first.
func (f *family) baseChains(base plan.Base) []baseChain {
	chain := func(name string, kind nftables.ChainType, hook *nftables.ChainHook,
		priority nftables.ChainPriority,
	) *nftables.Chain {
		return hooked(f.table, name, kind, hook, priority)
	}
	untracked := []rule{
		{"what is in them is tracked", match(udpTo(base.VXLANPort), []expr.Any{&expr.Notrack{}})},
	}
	// If the ACK of conntrack/wake.go were tracked, the client's next connection from that port would count as its reply.
	wakes := rule{"waking a client opens no connection", match(protocol(unix.IPPROTO_TCP),
		transport(4, make([]byte, 8)...), transport(13, 0x10), []expr.Any{&expr.Notrack{}})}
	chains := []baseChain{
		{chain("untracked", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -300), untracked},
		{chain("untracked-local", nftables.ChainTypeFilter, nftables.ChainHookOutput, -300),
			slices.Concat(untracked, []rule{wakes}, f.only(ipv4, delayDNS()))},
		// This follows other programs' mangle chains (-150), because Tailscale's overwrites the marks of these replies.
		{chain("classify", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -149), append([]rule{
			{"replies go back through the entry node", match(
				connection(reply), connectionMark(plan.MarkSideMask, plan.MarkServing),
				[]expr.Any{
					&expr.Ct{Key: expr.CtKeyMARK, Register: reg},
					&expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: host32(plan.MarkWithinNetwork)},
					markPacket(),
				},
			)},
			{"remember the entry node", match(
				f.destinationIn(base.Ingress),
				connection(original),
				loadNeighbour(),
				[]expr.Any{mapped(setPeers), markConnection()},
			)},
		}, f.only(ipv4, protectLoopback())...)},
		{chain("enter", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, -110),
			f.enterRules(onItsBridge(), "published ports")},
		{chain("enter-local", nftables.ChainTypeNAT, nftables.ChainHookOutput, -110),
			f.enterRules(nil, "published ports, from this node itself")},
		{chain("protect", nftables.ChainTypeFilter, nftables.ChainHookForward, -10), f.protectContainers(base)},
		{chain("refuse", nftables.ChainTypeFilter, nftables.ChainHookInput, -10), f.refuseRules(base)},
		{chain("source", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, 90), append([]rule{
			{
				"br_netfilter translates these replies",
				match(connectionMark(^uint32(0), plan.MarkVirtualBridged), verdict(expr.VerdictAccept)),
			},
			// The kernel uses this node's address on the network of the backend.
			{
				"replies to clients of virtual addresses come through here",
				match(connectionMark(^uint32(0), plan.MarkVirtual), []expr.Any{&expr.Masq{}}),
			},
			{"loopback and containers as clients", match(connectionMark(plan.MarkSideMask, plan.MarkEntry),
				[]expr.Any{f.loadSource(reg), inSet(setInside)}, f.sourceIs(base.Source))},
			{"a node as client of itself", match(connectionMark(plan.MarkSideMask, plan.MarkEntry),
				[]expr.Any{f.loadSource(reg), f.loadDestination(f.afterAddr()), inSet(setLoops)}, f.sourceIs(base.Source))},
		}, slices.Concat(
			f.masqueradedClients(base), f.keepOwnSource(base), f.engineClients(base), f.leaveOverlays(),
		)...)},
		f.holdOwnChain(),
		f.keepChain(),
	}
	chains = append(chains, f.holdChains()...)
	if base.BridgesFiltered {
		chains = append(chains, f.clientAddressChain())
	}
	if base.PathMTU > 0 {
		chains = append(chains, f.mtuChains(base)...)
	}
	if base.Ingress.IsValid() {
		chains = append(chains, f.isolateChain(base))
	}
	if f == ipv6 {
		chains = append(chains, loopbackChains()...)
	}
	// The first comment has a hash of all rules. If another version of this program has written the table, the hash
	// differs, and the table is made anew.
	first := &chains[0].rules[0]
	zones := baseChain{f.zoneChain(), []rule{{zoneComment, f.fromPeers(base)}}}
	optional := append(f.queueChains(queueStatements()[0]), zones)
	first.comment = fmt.Sprintf("%s (%s)", first.comment, f.fingerprint(slices.Concat(chains, optional)))
	return chains
}

// refuseRules returns the rules for packets that were not translated, and so have reached the node itself.
func (f *family) refuseRules(base plan.Base) []rule {
	drop := verdict(expr.VerdictDrop)
	tcp := match(protocol(unix.IPPROTO_TCP), newConnection())
	udp := match(protocol(unix.IPPROTO_UDP), newConnection())
	toPort := match(loadPort(), []expr.Any{inSet(setPublished)})
	toVirtual := []expr.Any{f.loadDestination(reg), inSet(setVirtuals)}
	reset := []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}
	unreachable := []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: f.portUnreachable}}
	return slices.Concat(
		f.onlyMembers(base),
		f.only(ipv4, protectDNS(unix.IPPROTO_UDP), protectDNS(unix.IPPROTO_TCP)),
		f.holdAddresses(drop),
		f.refuseBound(),
		f.only(ipv4, exemptDNS()),
		f.holdPorts(drop),
		f.only(ipv4, rule{"no backend: reset", match(tcp, toPort, reset)}),
		f.only(ipv4, rule{"no backend: unreachable", match(udp, toPort, unreachable)}),
		f.toProxy(),
		[]rule{{"no backend of a virtual address: reset", match(tcp, toVirtual, reset)}},
		[]rule{{"no backend of a virtual address: unreachable", match(udp, toVirtual, unreachable)}},
	)
}

func hooked(
	in *nftables.Table,
	name string,
	kind nftables.ChainType,
	hook *nftables.ChainHook,
	priority nftables.ChainPriority,
) *nftables.Chain {
	accept := nftables.ChainPolicyAccept
	return &nftables.Chain{Table: in, Name: name, Type: kind, Hooknum: hook, Priority: &priority, Policy: &accept}
}

// keepChain drops ARP packets for virtual IPs on VXLAN devices, so that each node answers only its own
// containers.
func (f *family) keepChain() baseChain {
	chain := hooked(f.bridgeTable, "keep", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 0)
	if f == ipv6 {
		return baseChain{chain, keepSolicitations()}
	}
	return baseChain{chain, []rule{
		{
			"virtual addresses are not asked for elsewhere",
			match(arpOut(), arpTarget(), []expr.Any{inSet(setVirtualsBridged), &expr.Verdict{Kind: expr.VerdictDrop}}),
		},
		{
			"virtual addresses are not told elsewhere",
			match(arpOut(), arpSender(), []expr.Any{inSet(setVirtualsBridged), &expr.Verdict{Kind: expr.VerdictDrop}}),
		},
	}}
}

func (f *family) fingerprint(chains []baseChain) string {
	h := fnv.New32a()
	for _, s := range f.sharedSets() {
		fmt.Fprintln(h, s.Name, s.KeyType, s.DataType)
	}
	for _, c := range chains {
		fmt.Fprintln(h, c.chain.Name, *c.chain.Hooknum, *c.chain.Priority)
		for _, r := range slices.Concat(c.rules,
			f.portRules(plan.PortKey{Protocol: plan.TCP}, 1), f.portRules(plan.PortKey{Protocol: plan.UDP}, 1),
			f.portRules(plan.PortKey{Virtual: netip.IPv4Unspecified()}, 1)) {
			fmt.Fprintln(h, r.comment)
			for _, e := range r.exprs {
				// An error here appears again when the rule is written.
				b, _ := expr.Marshal(byte(f.table.Family), e)
				h.Write(b)
			}
		}
	}
	return fmt.Sprintf("%08x", h.Sum32())
}

// enterRules translates connections to virtual IPs, if virtual matches, and to published ports.
func (f *family) enterRules(virtual []expr.Any, comment string) []rule {
	return slices.Concat(f.virtualRules(virtual), f.notRoutable(), f.boundRules(), f.only(ipv4, exemptDNS()),
		[]rule{{comment, match(localDestination(), loadPort(), []expr.Any{verdictOf(setDispatch)})}})
}

// virtualRules sends connections to virtual IPs to their chains, if first matches. All other connections to
// virtual IPs are accepted without translation: those whose address has no chain, and those from other
// networks. Otherwise they would use a published port, because this node has the address itself.
func (f *family) virtualRules(first []expr.Any) []rule {
	return []rule{
		{"virtual addresses", match(first, []expr.Any{f.loadDestination(reg), verdictOf(setVirtualDispatch)})},
		{
			"virtual addresses publish nothing",
			[]expr.Any{f.loadDestination(reg), inSet(setVirtuals), &expr.Verdict{Kind: expr.VerdictAccept}},
		},
	}
}

// portName returns the name of the chain and of the map of a port or virtual IP.
func portName(k plan.PortKey) string {
	// The nft command reads no colon in a name.
	noColon := func(a netip.Addr) string { return strings.ReplaceAll(a.String(), ":", "_") }
	if k.Virtual.IsValid() {
		return "virtual/" + noColon(k.Virtual)
	}
	if k.Addr.IsValid() {
		return fmt.Sprintf("%s/%d/%s", k.Protocol, k.Port, noColon(k.Addr))
	}
	return fmt.Sprintf("%s/%d", k.Protocol, k.Port)
}

func (f *family) portChain(k plan.PortKey) *nftables.Chain {
	return &nftables.Chain{Table: f.table, Name: portName(k)}
}

func (f *family) portMap(k plan.PortKey) *nftables.Set {
	s := &nftables.Set{
		Table:        f.table,
		Name:         portName(k),
		IsMap:        true,
		KeyByteOrder: binaryutil.NativeEndian,
		KeyType:      nftables.TypeMark,
		DataType:     f.addrAnd(nftables.TypeInetService),
	}
	if k.Virtual.IsValid() {
		s.DataType = f.addrType
	}
	return s
}

// portRules returns the rules that distribute the connections of a port or virtual IP over its n slots.
func (f *family) portRules(k plan.PortKey, n int) []rule { return f.slotRules(k, n, false) }

// sourceSeed makes all nodes hash an address alike. Without a seed, the kernel draws one for each rule.
const sourceSeed = 0x6d696e69

// slotRules is portRules with a choice: the slots are used in turn, or by a hash of the client's address.
func (f *family) slotRules(k plan.PortKey, n int, bySource bool) []rule {
	comment := fmt.Sprintf("slots: %d", n)
	slot := []expr.Any{&expr.Numgen{Register: reg, Modulus: uint32(n), Type: unix.NFT_NG_INCREMENTAL}}
	if bySource {
		comment += ", by source"
		slot = []expr.Any{f.loadSource(reg), &expr.Hash{
			SourceRegister: reg, DestRegister: reg, Length: f.addrType.Bytes,
			Modulus: uint32(n), Seed: sourceSeed, Type: expr.HashTypeJenkins,
		}}
	}
	to := func(mark uint32, nat *expr.NAT, first ...[]expr.Any) rule {
		nat.Type, nat.Family, nat.RegAddrMin = expr.NATTypeDestNAT, uint32(f.table.Family), reg
		setMark := []expr.Any{value(host32(mark)), markConnection()}
		toBackend := []expr.Any{mapped(portName(k)), nat}
		return rule{comment, match(match(first...), setMark, slot, toBackend)}
	}
	switch {
	case k.Virtual.IsValid(): // the port stays
		return []rule{
			to(plan.MarkVirtual, &expr.NAT{}, protocol(unix.IPPROTO_TCP), firstOfTCP()),
			to(plan.MarkVirtual, &expr.NAT{}, protocol(unix.IPPROTO_UDP)),
		}
	case k.Protocol == plan.TCP:
		return []rule{to(plan.MarkEntry, &expr.NAT{RegProtoMin: f.afterAddr(), Specified: true}, firstOfTCP())}
	}
	return []rule{to(plan.MarkEntry, &expr.NAT{RegProtoMin: f.afterAddr(), Specified: true})}
}
