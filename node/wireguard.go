package node

import (
	"context"

	"github.com/miniswarm/miniswarm/cluster"
)

// wireGuard returns what other nodes need for WireGuard tunnels to this one: its public key and, behind NAT, its public
// address. The agent sends it to the leader with the node's description.
func (m *membership) wireGuard() cluster.WireGuard {
	w := m.mesh.Stats().Tunnel.Announce
	m.mu.Lock()
	defer m.mu.Unlock()
	if host := m.state.Host(); m.state.Interface == "" && m.state.DataAddr == host.String() && !m.hasAdvertisedAddr() {
		w.Public = host // a router forwards the address
	}
	return w
}

// announceKeys tells the leader of each change of the node's keys, until ctx ends.
func (m *membership) announceKeys(ctx context.Context) error {
	for {
		select {
		case <-m.mesh.KeysChanged():
			m.agent.Redescribe()
		case <-ctx.Done():
			return nil
		}
	}
}
