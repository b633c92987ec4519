package wireguard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// This file sets the routes inside the WireGuard device's own network namespace, through which VXLAN packets reach
// other nodes (peers). Each peer has a block of addresses there (addresses.go). t.via returns the peer itself, or the
// manager that relays its packets.

// setRoutes gives each peer a route with the MTU of its path. Larger packets are fragmented inside the tunnel.
func (t *Tunnel) setRoutes(wg netlink.Link) error {
	want := map[netip.Prefix]int{}
	for _, p := range t.peers {
		want[p.number.block()] = t.via(p).mtu
	}
	have, err := t.ns.nl.RouteList(wg, unix.AF_INET)
	for _, r := range have {
		dst, _ := netip.ParsePrefix(r.Dst.String())
		if mtu, wanted := want[dst]; !wanted {
			err = errors.Join(err, t.ns.nl.RouteDel(&r))
		} else if mtu == r.MTU {
			delete(want, dst)
		}
	}
	for dst, mtu := range want {
		err = errors.Join(err, t.ns.nl.RouteReplace(
			&netlink.Route{LinkIndex: wg.Attrs().Index, Dst: ipNet(dst), MTU: mtu, Scope: netlink.SCOPE_LINK}))
	}
	if err != nil {
		return fmt.Errorf("set the routes: %w", err)
	}
	return nil
}

// hideMTU gives VXLAN and pings a route without a limit. VXLAN packets then get a mark, and with it the route of their
// peer. If VXLAN saw that route, it would drop large packets and send an ICMP error. That error reaches neither the
// clients of virtual IPs, nor clients behind firewalls that drop ICMP.
func (n *namespace) hideMTU(wg netlink.Link) error {
	const unlimited, mark = 100, uint32(1)
	rule := netlink.NewRule()
	rule.Priority, rule.Table, rule.IifName, rule.Mask = unlimited, unlimited, "lo", new(mark)
	if err := n.nl.RuleAdd(rule); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := n.nl.RouteReplace(&netlink.Route{
		Table: unlimited, LinkIndex: wg.Attrs().Index, Scope: netlink.SCOPE_LINK,
		Dst: ipNet(netip.PrefixFrom(netip.IPv4Unspecified(), 0)),
	}); err != nil {
		return err
	}
	c, err := nftables.New(nftables.WithNetNSFd(int(n.fd)))
	if err != nil {
		return err
	}
	chain := c.AddChain(&nftables.Chain{
		Table: c.AddTable(&nftables.Table{Name: "miniswarm", Family: nftables.TableFamilyIPv4}), Name: "reroute",
		Type: nftables.ChainTypeRoute, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityMangle,
	})
	c.FlushChain(chain)
	c.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_UDP}},
		&expr.Immediate{Register: 1, Data: binary.NativeEndian.AppendUint32(nil, mark)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: 1},
	}})
	return c.Flush()
}
