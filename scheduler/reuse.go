package scheduler

// Optimization: one scheduling pass may place many groups of tasks, so a free list saves allocations. It holds
// leafPlacements, the scratch state for placing one group on one set of nodes (leafplacement.go).

// Limits of the memory that is kept for the next group or pass.
const (
	maxReusedPlacements = 64
	maxReusedCandidates = 1 << 14
	maxReusedBookings   = 1 << 16
)

// takeLeafPlacement returns an empty leafPlacement, if possible one whose slices are already allocated.
func (a *Accounts) takeLeafPlacement() *leafPlacement {
	if k := len(a.freePlacements); k > 0 {
		r := a.freePlacements[k-1]
		a.freePlacements = a.freePlacements[:k-1]
		return r
	}
	return &leafPlacement{}
}

// putLeafPlacement keeps a finished leafPlacement for takeLeafPlacement.
func (a *Accounts) putLeafPlacement(r *leafPlacement) {
	if len(a.freePlacements) >= maxReusedPlacements {
		return
	}
	if cap(r.inUse) > maxReusedCandidates || cap(r.ranker.withService) > maxReusedCandidates {
		return
	}
	clear(r.inUse)
	*r = leafPlacement{inUse: r.inUse[:0], ring: r.ring[:0], ranker: ranker{rounds: r.ranker.rounds[:0]}}
	a.freePlacements = append(a.freePlacements, r)
}
