package wireguard

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file computes the WireGuard device's peers: their keys, endpoints and allowed IPs. A node is Translated if it is
// behind NAT. The relay is the manager that forwards packets between nodes that cannot reach each other. A node's
// number determines its addresses inside the tunnel (addresses.go), and its generation counts its key rotations.

// keepalive is shorter than the 30 seconds after which routers forget a UDP flow.
const keepalive = 20 * time.Second

// peer is another node that has a key.
type peer struct {
	path
	number     number
	key, next  wgtypes.Key // next is zero outside a rotation
	generation uint32
	alive      bool
	indirect   bool
	exposed    bool           // either node has a public address, and the cluster has not opted out
	endpoint   netip.AddrPort // that the device uses
}

// Indirect reports whether VXLAN alone cannot be expected to work between two nodes: one is behind NAT,
// or their addresses have different IP versions.
func Indirect(a, b *plan.Node) bool {
	return a.WireGuard.Translated() || b.WireGuard.Translated() || a.Underlay.Is6() != b.Underlay.Is6()
}

// ignored reports whether two handshakes have had no response from the relay, or from any living peer.
func ignored(peers map[string]*peer, relay string) (some bool) {
	silent := func(p *peer) bool { return p.misses >= 2*endpointRounds }
	if p := peers[relay]; p != nil && silent(p) {
		return true
	}
	for _, p := range peers {
		if p.alive && !silent(p) {
			return false
		}
		some = some || p.alive
	}
	return some
}

// chooseRelay returns the manager that relays, or the zero Node. All nodes reach the managers, and choose the same.
func chooseRelay(nodes []plan.Node) (relay plan.Node) {
	for _, n := range nodes {
		if w := n.WireGuard; w == nil || !w.Manager || w.Key == "" || !n.Alive {
			continue
		}
		was, is := relay.WireGuard.Translated(), n.WireGuard.Translated()
		if relay.ID == "" || was && !is || was == is && n.ID < relay.ID {
			relay = n
		}
	}
	return relay
}

// setPeers takes the peers from the last input.
func (t *Tunnel) setPeers() {
	all := append(slices.Clone(t.nodes), t.self)
	var ids []string
	for _, n := range all {
		ids = append(ids, n.ID)
	}
	relay, before := chooseRelay(all), t.peers
	t.numbers, t.relay, t.peers = numbers(ids), relay.ID, map[string]*peer{}
	for _, n := range t.nodes {
		if n.WireGuard == nil {
			continue
		}
		key, err := wgtypes.ParseKey(n.WireGuard.Key)
		if err != nil {
			continue
		}
		endpoints, p := t.endpointsOf(n, relay), before[n.ID]
		if p == nil {
			last := t.state.Endpoints[n.ID]
			p = &peer{endpoint: cmp.Or(last, endpoints[0]), path: path{responds: last.IsValid()}}
			p.setLimit(routeLimit(p.endpoint))
		}
		p.key, p.generation, p.number = key, n.WireGuard.Generation, t.numbers[n.ID]
		p.next, _ = wgtypes.ParseKey(n.WireGuard.Next)
		p.alive, p.indirect = n.Alive, Indirect(&t.self, &n)
		p.exposed = plan.PolicyBetween(&t.self, &n) != cluster.EncryptNever
		p.setEndpoints(endpoints)
		t.peers[n.ID] = p
	}
	maps.DeleteFunc(t.state.Endpoints, func(id string, _ netip.AddrPort) bool { return t.peers[id] == nil })
}

// endpointsOf returns the endpoints at which a node may respond, the most likely first.
func (t *Tunnel) endpointsOf(n, relay plan.Node) (all []netip.AddrPort) {
	if n.WireGuard.Translated() {
		if relay.ID != "" && relay.WireGuard.Sees[n.ID].IsValid() {
			all = append(all, relay.WireGuard.Sees[n.ID])
		}
		all = append(all, netip.AddrPortFrom(n.WireGuard.Public, t.port))
	}
	own := netip.AddrPortFrom(n.Underlay, t.port)
	if t.self.WireGuard.Translated() && t.self.WireGuard.Public == n.WireGuard.Public { // behind the same router
		return slices.Compact(slices.Insert(all, 0, own))
	}
	return slices.Compact(append(all, own))
}

// via returns the peer that gets the packets for p: the relay, or p itself.
func (t *Tunnel) via(p *peer) *peer {
	if relay := t.peers[t.relay]; relay != nil && p.indirect && !p.responds {
		return relay
	}
	return p
}

// entry is the configuration of one key in the device.
type entry struct {
	allowed   []netip.Addr
	keepalive time.Duration
}

// entries returns the wanted configuration of the device.
func (t *Tunnel) entries() map[wgtypes.Key]entry {
	all := map[wgtypes.Key]entry{}
	allow := func(key wgtypes.Key, addrs ...netip.Addr) {
		all[key] = entry{append(all[key].allowed, addrs...), all[key].keepalive}
	}
	for _, id := range slices.Sorted(maps.Keys(t.peers)) {
		p := t.peers[id]
		via := t.via(p)
		if p.indirect && p.responds {
			all[p.key] = entry{all[p.key].allowed, keepalive}
		}
		allow(p.key, p.number.ping())
		allow(via.key, p.number.destination(), p.number.source(p.generation))
		if via == p {
			allow(cmp.Or(p.next, p.key), p.number.source(p.generation+1))
		} else {
			allow(via.key, p.number.source(p.generation+1))
		}
	}
	return all
}

// configurePeers changes the device's peers where they differ from the wanted ones.
func (t *Tunnel) configurePeers() error {
	have, err := t.device.peers()
	if err != nil {
		return err
	}
	endpoints := map[wgtypes.Key]netip.AddrPort{}
	for _, p := range t.peers {
		if have[p.next].hasHandshake { // the peer uses its next key, and the leader has yet to say so
			p.key, p.next, p.generation = p.next, wgtypes.Key{}, p.generation+1
		}
		if p.endpoint = cmp.Or(p.try, have[p.key].endpoint, p.endpoint); p.endpoint != have[p.key].endpoint {
			endpoints[p.key] = p.endpoint
		}
		p.try = netip.AddrPort{}
	}
	want, inUse := t.entries(), map[netip.Addr]bool{}
	for _, e := range want {
		for _, a := range e.allowed {
			inUse[a] = true
		}
	}
	var changes []wgtypes.PeerConfig
	for key, e := range want {
		old, known := t.configured[key]
		_, exists := have[key]
		endpoint, moved := endpoints[key]
		if exists && !moved && old.keepalive == e.keepalive && slices.Equal(old.allowed, e.allowed) {
			continue
		}
		c := wgtypes.PeerConfig{PublicKey: key, PersistentKeepaliveInterval: &e.keepalive}
		// Adding an address takes it from another key in one step. Replacing the list drops packets for a moment.
		c.ReplaceAllowedIPs = !known || slices.ContainsFunc(old.allowed, func(a netip.Addr) bool { return !inUse[a] })
		if moved {
			c.Endpoint = net.UDPAddrFromAddrPort(endpoint)
		}
		for _, a := range e.allowed {
			c.AllowedIPs = append(c.AllowedIPs, *single(a))
		}
		changes = append(changes, c)
	}
	for key := range have {
		if _, wanted := want[key]; !wanted {
			changes = append(changes, wgtypes.PeerConfig{PublicKey: key, Remove: true})
		}
	}
	if t.configured = want; len(changes) == 0 {
		return nil
	}
	return t.device.configure(wgtypes.Config{Peers: changes})
}
