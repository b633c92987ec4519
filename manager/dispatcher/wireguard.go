package dispatcher

import (
	"errors"
	"net/netip"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/volume/bindsource"
)

// This file distributes what nodes need for WireGuard tunnels. Each agent sends its public key in its hello, the first
// message of its session. The leader stores it in the node's description, and passes it to all nodes in the routing
// table (meshTable).

// ErrCannotEncrypt refuses a node of a version without WireGuard.
var ErrCannotEncrypt = errors.New("this cluster encrypts traffic between nodes, and the refused node's version of " +
	"miniswarm cannot; upgrade miniswarm on the refused node")

// description returns the description to store for a hello. It includes the node's keys, and the address that the
// leader sees if a router has translated the node's data path address.
func (s *session) description(h *protocol.Hello) *swarm.NodeDescription {
	w := cluster.WireGuard{Unsupported: true}
	if h.WireGuard != nil {
		w = *h.WireGuard
		remote, _ := netip.ParseAddr(s.remote)
		if !w.Translated() && h.FromDataAddr && s.remote != h.DataAddr && remote.IsGlobalUnicast() {
			w.Public = remote
		}
	}
	d := cluster.WithWireGuard(h.Description, w)
	if n := s.d.cfg.Store.Snapshot().Node(s.nodeID); n != nil && bindsource.Of(d) == "" {
		d = bindsource.With(d, bindsource.Of(n.Description)) // a restarted daemon has not been sent the paths yet
	}
	return &d
}

// wireGuard returns what the other nodes are told about tunnels to a node, or nil.
func (m *meshTable) wireGuard(n *cluster.Node) *cluster.WireGuard {
	w := n.WireGuard()
	if w.Key == "" && !w.Translated() {
		return nil
	}
	w.Manager, w.Rotation = n.Role == swarm.NodeRoleManager, m.keyRotation
	return new(w)
}

// observeKeyRotation schedules the nodes that have keys for the next routing update, if the user has asked for new
// keys. c may be nil.
func (m *meshTable) observeKeyRotation(c *cluster.Cluster) {
	if c == nil || c.Spec.Labels[cluster.LabelKeyRotation] == m.keyRotation {
		return
	}
	m.keyRotation = c.Spec.Labels[cluster.LabelKeyRotation]
	for _, p := range m.current.Peers {
		if p.WireGuard != nil {
			m.changedNodes[p.NodeID] = true
		}
	}
}
