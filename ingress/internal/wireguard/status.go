package wireguard

import (
	"maps"
	"net/netip"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// VXLANOverhead is what VXLAN adds to a packet inside the tunnel.
const VXLANOverhead = 50

// Status describes a node's tunnels.
type Status struct {
	// Port is the UDP port, 0 while the node needs no tunnels.
	Port uint16
	// InKernel is false if the daemon encrypts.
	InKernel bool
	// Err is the reason why there are no tunnels, or nil.
	Err error
	// Announce is what the other nodes must be told. KeyCreated is when its key was first used.
	Announce   cluster.WireGuard
	KeyCreated time.Time
	// Peers has the nodes with a key that are not down, by id.
	Peers map[string]PeerStatus
}

// PeerStatus describes the tunnel to one node.
type PeerStatus struct {
	// Endpoint is where packets for the node are sent. Relay is the id of the manager there, if one relays them.
	Endpoint netip.AddrPort
	Relay    string
	// Answers is set if pings to Endpoint are answered, Silent if several were not. A new tunnel has neither.
	Answers, Silent bool
	// MTU is the size of the largest packet of a container that arrives in one piece.
	MTU int
}

// Status returns the state of the tunnels. It does not wait. The caller must not change the maps.
func (t *Tunnel) Status() Status { return *t.status.Load() }

// Changed receives a value after Status.Announce has changed.
func (t *Tunnel) Changed() <-chan struct{} { return t.changed }

func (t *Tunnel) publish() {
	s := &Status{
		Port: t.port, InKernel: t.inKernel, Err: t.err, KeyCreated: t.state.Created, Peers: map[string]PeerStatus{},
		Announce: cluster.WireGuard{Key: public(t.state.Key), Next: public(t.state.Next), Generation: t.state.Generation},
	}
	if !t.announceAt.IsZero() {
		s.Announce = t.Status().Announce
	}
	if t.state.Rotation == nil && t.device == nil {
		// The key has never worked. Peers that knew it would give up VXLAN for a relay that cannot reach this node.
		s.Announce = cluster.WireGuard{}
	}
	if t.port != 0 && t.relay == t.self.ID {
		s.Announce.Sees = maps.Clone(t.state.Endpoints)
		maps.DeleteFunc(s.Announce.Sees, func(id string, _ netip.AddrPort) bool {
			return t.peers[id] == nil || !t.peers[id].indirect
		})
	}
	for id, p := range t.peers {
		via := t.via(p)
		status := PeerStatus{
			Endpoint: via.endpoint, MTU: via.mtu - VXLANOverhead,
			Answers: via.answers(), Silent: via.misses >= silentAfter,
		}
		if via != p {
			status.Relay = t.relay
		}
		if p.alive {
			s.Peers[id] = status
		}
	}
	if old := t.status.Swap(s); old != nil && !old.Announce.Equal(&s.Announce) {
		pacing.Send(t.changed)
	}
}
