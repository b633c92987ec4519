package protocol

import (
	"maps"
	"slices"
	"sort"
)

// Apply returns the complete routing table that results from an update. A [Mesh] is either the whole table (services
// with their replicas, and peer nodes) or the changes to it that the leader sends to an agent. m is nil or a result of
// Apply. Tables are never modified and share the lists that have not changed. Their services and peers are sorted by
// id.
func (m *Mesh) Apply(update *Mesh) *Mesh {
	next := Mesh{Complete: true, DataPathPort: update.DataPathPort, Key: update.Key}
	if m != nil && !update.Complete {
		next = *m
	}
	next.Seq, next.Digest = update.Seq, update.Digest
	services := slices.Clip(update.Services)
	for _, c := range update.Backends {
		if s := next.Service(c.ServiceID); s != nil {
			services = append(services, s.with(c))
		}
	}
	next.Services = merge(next.Services, services, update.RemoveServices, serviceID)
	next.Peers = merge(next.Peers, update.Peers, update.RemovePeers, peerID)
	return &next
}

// with returns the service with changed replicas.
func (s MeshService) with(c BackendChanges) MeshService {
	put := slices.Clip(c.Put)
	for _, id := range c.Drain {
		if b := s.Backend(id); b != nil {
			put = append(put, *b)
			put[len(put)-1].Draining = true
		}
	}
	s.Backends = merge(s.Backends, put, c.Remove, backendID)
	return s
}

// Service returns a service of a result of Apply, or nil.
func (m *Mesh) Service(id string) *MeshService { return find(m.Services, id, serviceID) }

// Peer returns a node of a result of Apply, or nil.
func (m *Mesh) Peer(nodeID string) *Peer { return find(m.Peers, nodeID, peerID) }

// Backend returns a replica of the service, or nil.
func (s *MeshService) Backend(taskID string) *Backend { return find(s.Backends, taskID, backendID) }

func serviceID(s *MeshService) string { return s.ServiceID }
func peerID(p *Peer) string           { return p.NodeID }
func backendID(b *Backend) string     { return b.TaskID }

func search[T any](sorted []T, id string, idOf func(*T) string) (i int, found bool) {
	i = sort.Search(len(sorted), func(i int) bool { return idOf(&sorted[i]) >= id })
	return i, i < len(sorted) && idOf(&sorted[i]) == id
}

func find[T any](sorted []T, id string, idOf func(*T) string) *T {
	if i, found := search(sorted, id, idOf); found {
		return &sorted[i]
	}
	return nil
}

// merge returns a sorted list with the elements of put and without the ids of remove. It modifies no argument.
func merge[T any](sorted, put []T, remove []string, idOf func(*T) string) []T {
	if len(put)+len(remove) == 0 {
		return sorted
	}
	edits := make(map[string]*T, len(put)+len(remove))
	for i := range put {
		edits[idOf(&put[i])] = &put[i]
	}
	for _, id := range remove {
		edits[id] = nil
	}
	out := make([]T, 0, len(sorted)+len(put))
	for _, id := range slices.Sorted(maps.Keys(edits)) {
		i, found := search(sorted, id, idOf)
		out = append(out, sorted[:i]...)
		if found {
			i++
		}
		sorted = sorted[i:]
		if e := edits[id]; e != nil {
			out = append(out, *e)
		}
	}
	return append(out, sorted...)
}
