package dispatcher

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// This file builds incremental updates of the routing table (protocol.Mesh) that the leader sends to all nodes. The
// table's entries are peers (nodes), services and their backends (replicas). Its digest lets a node that reconnects
// tell the leader which table it has.

// meshUpdate collects the differences to a table. Each entry may be set once; nil removes the entry.
//
// The digest of a table is the XOR of the digests of its entries. So it depends only on the content, and an update
// costs only its own entries. An update needs acknowledgements if it may take a replica out of service.
type meshUpdate struct {
	*protocol.Mesh
	from *protocol.Mesh
}

func newMeshUpdate(from *protocol.Mesh) *meshUpdate {
	return &meshUpdate{&protocol.Mesh{Seq: from.Seq + 1, Digest: from.Digest, NoAck: true}, from}
}

// setPeer reports whether the entry has changed.
func (u *meshUpdate) setPeer(id string, p *protocol.Peer) bool {
	old := u.from.Peer(id)
	switch {
	case old == nil && p == nil:
		return false
	case p == nil:
		u.RemovePeers = append(u.RemovePeers, id)
	case old != nil && old.Addr == p.Addr && old.Down == p.Down && old.Suspect == p.Suspect &&
		maps.Equal(old.Attachments, p.Attachments) && old.WireGuard.Equal(p.WireGuard):
		return false
	default:
		u.Peers = append(u.Peers, *p)
	}
	u.Digest ^= digest("", old) ^ digest("", p)
	return true
}

func (u *meshUpdate) setService(id string, s *protocol.MeshService) {
	old := u.from.Service(id)
	switch {
	case old == nil && s == nil:
		return
	case s == nil:
		u.RemoveServices = append(u.RemoveServices, id)
	case old != nil && sameEndpoints(old, s) && slices.EqualFunc(old.Backends, s.Backends, protocol.Backend.Equal):
		return
	default:
		u.Services = append(u.Services, *s)
	}
	u.NoAck = u.NoAck && old == nil
	u.Digest ^= serviceDigest(old) ^ serviceDigest(s)
}

// setBackend sets a replica of s, which is a service of the old table. Calls for one service must follow each other.
func (u *meshUpdate) setBackend(s *protocol.MeshService, taskID string, b *protocol.Backend) {
	old := s.Backend(taskID)
	if old == nil && b == nil || old != nil && b != nil && old.Equal(*b) {
		return
	}
	if n := len(u.Backends); n == 0 || u.Backends[n-1].ServiceID != s.ServiceID {
		u.Backends = append(u.Backends, protocol.BackendChanges{ServiceID: s.ServiceID})
	}
	switch c := &u.Backends[len(u.Backends)-1]; {
	case b == nil:
		c.Remove = append(c.Remove, taskID)
	case old != nil && b.Equal(asDraining(*old)):
		c.Drain = append(c.Drain, taskID)
	default:
		c.Put = append(c.Put, *b)
	}
	u.NoAck = u.NoAck && (old == nil || old.Draining)
	u.Digest ^= digest(s.ServiceID, old) ^ digest(s.ServiceID, b)
}

func asDraining(b protocol.Backend) protocol.Backend {
	b.Draining = true
	return b
}

// sameEndpoints reports whether two entries of a service differ in their replicas at most.
func sameEndpoints(a, b *protocol.MeshService) bool {
	return a.Name == b.Name && a.BySource == b.BySource && a.Guarded == b.Guarded && slices.Equal(a.Ports, b.Ports) &&
		slices.Equal(a.Domains, b.Domains) && a.Handover == b.Handover && a.Hold == b.Hold && a.Queue == b.Queue &&
		a.ComparesVersions == b.ComparesVersions && slices.EqualFunc(a.Networks, b.Networks, protocol.MeshNetwork.Equal)
}

// digest returns the digest of an entry, 0 for nil. parent is the id of the service that the entry is part of.
func digest[T any](parent string, entry *T) uint64 {
	if entry == nil {
		return 0
	}
	text, _ := json.Marshal(entry) // entries have only strings, integers and booleans
	sum := sha256.Sum256(append(text, parent...))
	return binary.BigEndian.Uint64(sum[:])
}

func serviceDigest(s *protocol.MeshService) uint64 {
	if s == nil {
		return 0
	}
	bare := *s
	bare.Backends = nil
	sum := digest("", &bare)
	for i := range s.Backends {
		sum ^= digest(s.ServiceID, &s.Backends[i])
	}
	return sum
}

// entries returns how many services, replicas and peers a table or an update names.
func entries(m *protocol.Mesh) int {
	n := len(m.Services) + len(m.RemoveServices) + len(m.Peers) + len(m.RemovePeers)
	for i := range m.Services {
		n += len(m.Services[i].Backends)
	}
	for _, c := range m.Backends {
		n += len(c.Put) + len(c.Drain) + len(c.Remove)
	}
	return n
}
