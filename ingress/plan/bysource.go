package plan

import (
	"cmp"
	"hash/fnv"
	"net/netip"
	"slices"
)

// This file implements sticky sessions (--balance source): the client IP selects the replica. A slot here is a hash
// bucket in a port's list of backends, not the slot of a task.

// sourceSlots is the number of slots of a port that balances by source. The kernel hashes a client's address to one of
// them. The number must be the same on all nodes and for any number of replicas, or clients would change their slots.
const sourceSlots = 2048

// slotsBySource divides the slots among the backends by rendezvous hashing: each slot goes to the replica that has the
// highest score for it. The scores depend on Backend.Replica only. So all nodes agree, a new task gets the clients of
// the one that it replaces, and a replica that comes or goes moves no clients but its own.
func slotsBySource(serving []Backend, target uint16) []netip.AddrPort {
	if len(serving) == 0 {
		return nil
	}
	// Two tasks of one replica have equal scores. The first one gets the clients.
	serving = slices.SortedFunc(slices.Values(serving), func(a, b Backend) int { return cmp.Compare(a.TaskID, b.TaskID) })
	out, best := make([]netip.AddrPort, sourceSlots), make([]uint64, sourceSlots)
	for _, e := range serving {
		h := fnv.New64a()
		h.Write([]byte(cmp.Or(e.Replica, e.TaskID)))
		seed, to := mix(h.Sum64()), netip.AddrPortFrom(e.Addr, cmp.Or(e.Target, target))
		for i := range out {
			if score := mix(seed + uint64(i)*0x9e3779b97f4a7c15); score > best[i] || !out[i].IsValid() {
				out[i], best[i] = to, score
			}
		}
	}
	return out
}

// mix is the output function of SplitMix64. Nodes of all versions must compute the same.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// slotsBySource6 returns the IPv4 slots of a port as they would be if only its backends with IPv6 served.
func slotsBySource6(four Port, backends []Backend) []netip.AddrPort {
	targets := map[netip.Addr]uint16{}
	for _, slot := range four.Backends {
		targets[slot.Addr()] = slot.Port()
	}
	var serving []Backend
	for _, e := range backends {
		if target, serves := targets[e.Addr]; serves && e.IPv6 {
			e.Target = target
			serving = append(serving, e)
		}
	}
	return slotsBySource(serving, 0)
}

// balancesBySource reports whether any port or virtual IP has sticky sessions.
func balancesBySource(in Input) bool {
	return slices.ContainsFunc(in.Ports, func(p PublishedPort) bool { return p.BySource }) ||
		slices.ContainsFunc(in.Virtuals, func(v Virtual) bool { return v.BySource })
}
