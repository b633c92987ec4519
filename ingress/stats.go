package ingress

import (
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Stats describes the state of the data plane.
type Stats struct {
	// Ports is the number of published ports, Backends that of replicas, Networks that of this node's overlay networks.
	Ports, Backends, Networks int
	// Peers counts the other nodes by how packets reach them: by VXLAN, through WireGuard, or not at all.
	Peers map[string]int
	// Gateways has the addresses of live nodes on the ingress network, by node id.
	Gateways map[string]netip.Addr
	// HostPorts are the published ports that have a host address.
	HostPorts []plan.PortKey
	// Tunnel is the state of WireGuard.
	Tunnel TunnelStatus
	// Unencrypted has the ids of the nodes whose traffic should be encrypted because of a public address, and is not yet.
	Unencrypted []string
	// Repairs counts how often changes of other programs were repaired. RepairedAt is the time of the last repair.
	Repairs    uint64
	RepairedAt time.Time
	// Repaired names what the last repair has restored.
	Repaired string
}

// The routes to a peer. No peer is reached by WayPlain, without a tunnel.
const (
	WayPlain     = "plain"
	WayVXLAN     = "vxlan"
	WayWireGuard = "wireguard"
	WayNone      = "none"
)

// stats has its own lock, so that reading it never waits for the kernel.
type stats struct {
	mu  sync.Mutex
	now Stats // guarded by mu; its maps are replaced, never modified
	// uncounted is the last input until Stats has counted its peers, which a change of routes need not wait for.
	uncounted *plan.Input // guarded by mu
}

// Stats returns the state of the data plane. It does not wait. The caller must not change the maps.
func (m *Mesh) Stats() Stats {
	m.stats.mu.Lock()
	defer m.stats.mu.Unlock()
	if in := m.stats.uncounted; in != nil {
		m.stats.now.Peers, m.stats.now.Gateways = countPeers(*in)
		m.stats.now.HostPorts, m.stats.now.Unencrypted = nil, unencrypted(*in)
		for _, p := range in.Ports {
			if p.Addr.IsValid() {
				m.stats.now.HostPorts = append(m.stats.now.HostPorts, p.Key())
			}
		}
		m.stats.uncounted = nil
	}
	now := m.stats.now
	now.Tunnel = m.tunnel.Status()
	return now
}

// Strangers returns addresses that belong to no node, and whose VXLAN packets were dropped in the last ten seconds.
func (m *Mesh) Strangers() ([]netip.Addr, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	four, err := m.table.Strangers()
	six, err6 := m.ipv6.table.Strangers()
	return append(four, six...), errors.Join(err, err6)
}

func (s *stats) repaired(what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.Repairs++
	s.now.RepairedAt, s.now.Repaired = time.Now(), what
}

func (s *stats) converged(want plan.State, in plan.Input) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.Ports, s.now.Backends = len(want.Table.Ports), len(want.Backends)
	s.now.Networks = len(onePerNetwork(want.Overlays))
	s.uncounted = &in
}

func countPeers(in plan.Input) (map[string]int, map[string]netip.Addr) {
	ingress := ""
	for _, n := range in.Networks {
		if n.Ingress {
			ingress = n.ID
		}
	}
	peers, gateways := map[string]int{WayPlain: 0, WayVXLAN: 0, WayNone: 0}, map[string]netip.Addr{}
	encrypted := encryptsIngress(in)
	for _, p := range in.Peers {
		switch {
		case !p.Alive:
			peers[WayNone]++
			continue
		case encrypted || p.TunnelOnly:
			peers[WayWireGuard]++
		default:
			peers[WayVXLAN]++
		}
		if gw := p.Gateways[ingress]; gw.IsValid() {
			gateways[p.ID] = gw
		}
	}
	return peers, gateways
}
