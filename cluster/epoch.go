package cluster

import "time"

// Epochs resolve a split brain after recoveries. Each recovery gives the cluster a higher epoch, and the highest wins.

// epochShift is the number of random low bits in an epoch, so that two recoveries in the same millisecond differ.
const epochShift = 16

// NextEpoch returns the epoch of a cluster that is recovered at the time now. former is the epoch of the cluster
// before, and random breaks ties.
//
// A recovery starts a new raft group with the objects, the CA and the nodes of the old one. Nobody can know whether the
// old group still exists somewhere, or whether it was recovered twice. If a node meets two such groups, all nodes must
// choose the same one, for good. The epoch decides: a node follows the managers with the greatest epoch that it has
// ever seen, and managers refuse members and nodes of another epoch. So a node changes sides at most once for each
// recovery and never goes back.
//
// Epochs are totally ordered. A recovery always has a greater epoch than the cluster that it recovers, whatever the
// clocks say. Of two recoveries of the same cluster the later one has the greater epoch, as far as the clocks agree.
func NextEpoch(former uint64, now time.Time, random uint16) uint64 {
	next := uint64(max(now.UnixMilli(), 0))<<epochShift | uint64(random)
	return max(next, former+1)
}

// EpochTime returns when the recovery with this epoch took place, zero for epoch 0, the epoch of a cluster that was
// never recovered.
func EpochTime(epoch uint64) time.Time {
	if epoch == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(epoch >> epochShift)).UTC()
}
