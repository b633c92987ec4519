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

// ErrCannotEncrypt refuses a node whose version would send plain text where the cluster allows none.
var ErrCannotEncrypt = errors.New("this cluster encrypts traffic between nodes, and the refused node's version of " +
	"miniswarm cannot; upgrade miniswarm on the refused node")

// cannotEncrypt reports whether the node of a hello must be refused with [ErrCannotEncrypt].
func cannotEncrypt(snap *cluster.Snapshot, h *protocol.Hello) bool {
	if encryptsPublic(h.Description) {
		return false
	}
	for n := range snap.Nodes() {
		if n.WireGuard().Policy == cluster.EncryptAlways {
			return true
		}
	}
	return h.WireGuard == nil && snap.Cluster().EncryptsAll()
}

// encryptsPublic reports whether a node's version encrypts between public addresses.
func encryptsPublic(d swarm.NodeDescription) bool {
	n := cluster.Node{Node: swarm.Node{Description: d}}
	return n.FeatureLevel() >= cluster.FeaturePublicEncryption.Level
}

func optsOut(c *cluster.Cluster) bool {
	return c != nil && c.Spec.Labels[cluster.LabelEncrypt] == "false"
}

// storedPolicy returns the policy to store for a node that has an address, and is exposed or not, from now on. A node
// that sent plain text from there before, or has peers that can do nothing else, must not be cut off by a closed port.
func storedPolicy(snap *cluster.Snapshot, old *cluster.Node, addr string, exposed bool) cluster.EncryptionPolicy {
	if old == nil || !exposed || optsOut(snap.Cluster()) {
		return ""
	}
	hadSession := func(n *cluster.Node) bool { return n.Instance != "" }
	w := old.WireGuard()
	former, _ := netip.ParseAddr(old.DataAddr)
	wasThere := old.DataAddr == addr || w.Exposed(former) // only some leaders see a node through its router
	if w.Policy != "" || hadSession(old) && wasThere {
		return w.Policy
	}
	for n := range snap.Nodes() {
		if hadSession(n) && !encryptsPublic(n.Description) {
			return ""
		}
	}
	return cluster.EncryptAlways
}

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
	snap := s.d.cfg.Store.Snapshot()
	addr, _ := netip.ParseAddr(s.addr)
	w.Policy = storedPolicy(snap, snap.Node(s.nodeID), s.addr, w.Exposed(addr) && encryptsPublic(h.Description))
	d := cluster.WithWireGuard(h.Description, w)
	if n := snap.Node(s.nodeID); n != nil && bindsource.Of(d) == "" {
		d = bindsource.With(d, bindsource.Of(n.Description)) // a restarted daemon has not been sent the paths yet
	}
	return &d
}

// wireGuard returns what the other nodes are told about tunnels to a node, or nil.
func (m *meshTable) wireGuard(n *cluster.Node) *cluster.WireGuard {
	w := n.WireGuard()
	if m.optsOut {
		w.Policy = cluster.EncryptNever
	} else if w.Policy == "" && encryptsPublic(n.Description) {
		w.Policy = cluster.EncryptOnceReached
	}
	addr, _ := netip.ParseAddr(n.DataAddr)
	if w.Key == "" && !w.Translated() && (w.Policy == "" || !w.Exposed(addr)) {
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
