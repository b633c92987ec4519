package nft

import (
	"errors"
	"fmt"
	"hash/fnv"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Redirect is the table in a container's network namespace. Published ports and domains lead to the container's ingress
// address, which a program that was written for Compose does not know.
//
// The rules look up the socket for a connection's first packet, and translate only what would fail otherwise. So they
// are safe to add to a running container, and do not depend on how the engine has ordered its networks.
type Redirect struct {
	// Ingress is the container's address on the ingress network, and Own the address of its host name.
	Ingress, Own netip.Addr
	// Ports are the targets of published ports and domains. Other ports at Own stay closed to the ingress network, which
	// all stacks share.
	Ports []plan.PortKey
}

// redirectTable differs from TableName, because the container may run a daemon of its own.
var redirectTable = &nftables.Table{Name: TableName + "-redirect", Family: nftables.TableFamilyIPv4}

var errNoSocketLookup = errors.New("the node needs Linux 5.10 or newer, with the module nft_socket")

// Apply writes the table into the calling thread's network namespace, unless it is up to date. outbound is the source
// address of the default route there.
func (r Redirect) Apply(outbound netip.Addr) (changed bool, err error) {
	return r.apply(r.chains(outbound), r.fallbackChains(outbound))
}

func (r Redirect) apply(chains, fallback []baseChain) (changed bool, err error) {
	t := &Table{family: ipv4}
	if err := t.connect(); err != nil {
		return false, err
	}
	defer t.Close()
	changed, err = r.write(t, chains)
	unsupported := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP)
	if unsupported && t.conn != nil {
		if changed, err = r.write(t, fallback); err == nil {
			err = errNoSocketLookup
		}
	}
	return changed, err
}

// chains returns NAT chains only, so that the rules see just the first packet of a connection.
func (r Redirect) chains(outbound netip.Addr) []baseChain {
	const destinationTranslated = 1 << 5 // IPS_DST_NAT
	// The lookup ends the rule if there is no socket. Without the comparison, which is always true, nft would omit it
	// when a container saves and restores its rules.
	socket := []expr.Any{
		&expr.Socket{Key: expr.SocketKeyTransparent, Register: reg}, // the only key that a socket in TIME_WAIT has
		&expr.Cmp{Op: expr.CmpOpLte, Register: reg, Data: []byte{1}},
	}
	wildcard := []expr.Any{&expr.Socket{Key: expr.SocketKeyWildcard, Register: reg}, equals([]byte{1})}
	translatedUDP := match(protocol(unix.IPPROTO_UDP), []expr.Any{&expr.Ct{Key: expr.CtKeySTATUS, Register: reg}},
		masked(host32(destinationTranslated), host32(destinationTranslated)), toServedPort())
	accept := verdict(expr.VerdictAccept)
	return []baseChain{
		{redirectChain(), []rule{
			r.replyRule(outbound, wildcard),
			{"a server listens on the ingress address", match(r.toIngress(), socket, accept)},
			{"the address of the host name", match(r.toIngress(), destinationIs(r.Own))},
		}},
		// A rejected packet leaves no conntrack entry. One would tie a client that comes before the server to an address
		// that may turn out to be wrong.
		{hooked(redirectTable, "refuse", nftables.ChainTypeNAT, nftables.ChainHookInput, 110), []rule{
			{"a UDP server listens", match(translatedUDP, socket, accept)},
			{"no UDP server yet", match(translatedUDP,
				[]expr.Any{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: ipv4.portUnreachable}})},
		}},
	}
}

// fallbackChains serves programs that listen on all addresses, on a kernel that cannot look up sockets.
func (r Redirect) fallbackChains(outbound netip.Addr) []baseChain {
	return []baseChain{{redirectChain(), []rule{r.replyRule(outbound, nil)}}}
}

// redirectChain yields to the container's own NAT rules, which have priority -100.
func redirectChain() *nftables.Chain {
	return hooked(redirectTable, "deliver", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, -90)
}

// replyRule delivers UDP to the address from which a server on 0.0.0.0 replies. Conntrack then gives the reply the
// ingress address as source, which the routing mesh expects.
func (r Redirect) replyRule(outbound netip.Addr, condition []expr.Any) rule {
	repliesLeaveElsewhere := []expr.Any{
		&expr.Fib{Register: reg, ResultOIF: true, FlagSADDR: true, FlagIIF: true}, equals(host32(0)),
	}
	return rule{"UDP replies use the default route",
		match(protocol(unix.IPPROTO_UDP), r.toIngress(), repliesLeaveElsewhere, condition, destinationIs(outbound))}
}

func (r Redirect) toIngress() []expr.Any {
	return match([]expr.Any{ipv4.loadDestination(reg), equals(r.Ingress.AsSlice())}, toServedPort())
}

func toServedPort() []expr.Any { return append(loadPort(), inSet(setPublished)) }

func destinationIs(a netip.Addr) []expr.Any {
	return []expr.Any{value(a.AsSlice()), &expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg}}
}

// write replaces the table in one transaction, unless its first comment has the hash of the same content.
func (r Redirect) write(t *Table, chains []baseChain) (changed bool, err error) {
	first := &chains[0].rules[0]
	first.comment = fmt.Sprintf("%s (%08x)", first.comment, r.hash(chains))
	if have, _ := t.conn.GetRules(redirectTable, chains[0].chain); len(have) > 0 { // the table may be missing
		if comment, _ := userdata.GetString(have[0].UserData, userdata.TypeComment); comment == first.comment {
			return false, nil
		}
	}
	err = t.send("write the container's", func(c *nftables.Conn) error {
		c.DelTable(c.AddTable(redirectTable))
		c.AddTable(redirectTable)
		ports := &nftables.Set{Table: redirectTable, Name: setPublished, Concatenation: true, KeyType: typePort}
		if err := c.AddSet(ports, nil); err != nil {
			return err
		}
		for _, b := range chains {
			c.AddChain(b.chain)
			for _, rule := range b.rules {
				c.AddRule(&nftables.Rule{Table: redirectTable, Chain: b.chain, Exprs: rule.exprs,
					UserData: userdata.AppendString(nil, userdata.TypeComment, rule.comment)})
			}
		}
		var elements []nftables.SetElement
		for _, port := range r.Ports {
			elements = append(elements, portElement(port))
		}
		return inParts(c.SetAddElements, ports, elements)
	})
	return err == nil, err
}

func (r Redirect) hash(chains []baseChain) uint32 {
	h := fnv.New32a()
	fmt.Fprint(h, r.Ports)
	for _, c := range chains {
		for _, rule := range c.rules {
			for _, e := range rule.exprs {
				fmt.Fprint(h, e)
			}
		}
	}
	return h.Sum32()
}
