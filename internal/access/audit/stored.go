// Package audit keeps the audit log of who did what. The manager that gets a request describes it ([Log.Handler]), and
// sends its lines to the leader in the background ([Log.Run]), so a request never waits for the log or fails with it.
// The leader stores them in raft ([Append]).
package audit

import (
	"cmp"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
)

// Requests that were carried out and those that were not have separate limits, so that neither evicts the other.
const (
	maxStoredCarriedOut = 5000
	maxStoredOthers     = 1000
)

// IsOn reports whether the cluster logs requests.
func IsOn(snap *cluster.Snapshot) bool {
	c := snap.Cluster()
	return c != nil && len(c.Grants) > 0
}

// outcomeUnknown is the reason of a failed request whose change may have been made.
const outcomeUnknown = "outcome-unknown"

// carriedOut reports whether a request has had an effect, or may have had one.
func carriedOut(e *cluster.AccessEntry) bool {
	return e.Result == cluster.AccessDone || e.Result == cluster.AccessStarted ||
		e.Result == cluster.AccessFailed && e.Reason == outcomeUnknown
}

func byTime(a, b *cluster.AccessEntry) int {
	return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID))
}

// Entries returns the stored lines, the oldest first.
func Entries(snap *cluster.Snapshot) []*cluster.AccessEntry {
	return slices.SortedFunc(snap.AccessEntries(), byTime)
}

// Append returns the transaction that stores new lines and removes those beyond the limits. It skips lines that are
// stored already.
func Append(snap *cluster.Snapshot, lines []*cluster.AccessEntry) *cluster.Txn {
	txn := &cluster.Txn{}
	all := slices.Collect(snap.AccessEntries())
	for _, e := range lines {
		if snap.Object(cluster.KindAccess, e.ID) == nil {
			txn.Changes, all = append(txn.Changes, cluster.CreateOf(e)), append(all, e)
		}
	}
	others := slices.DeleteFunc(slices.Clone(all), carriedOut)
	all = slices.DeleteFunc(all, func(e *cluster.AccessEntry) bool { return !carriedOut(e) })
	for _, e := range slices.Concat(surplus(all, maxStoredCarriedOut), surplus(others, maxStoredOthers)) {
		txn.Changes = append(txn.Changes, cluster.RemoveOf(e))
	}
	return txn
}

// surplus returns the lines beyond the limit: each time the oldest of the sender who has the most. So a busy sender
// pushes out their own lines, and not those of others.
func surplus(lines []*cluster.AccessEntry, limit int) (gone []*cluster.AccessEntry) {
	if len(lines) <= limit {
		return nil
	}
	slices.SortFunc(lines, byTime)
	bySender := map[string][]*cluster.AccessEntry{}
	for _, e := range lines {
		sender := caller.Group(e.Who)
		bySender[sender] = append(bySender[sender], e)
	}
	for range len(lines) - limit {
		var most []*cluster.AccessEntry
		for _, own := range bySender {
			if len(own) > len(most) || len(own) == len(most) && len(own) > 0 && byTime(own[0], most[0]) < 0 {
				most = own
			}
		}
		gone, bySender[caller.Group(most[0].Who)] = append(gone, most[0]), most[1:]
	}
	return gone
}
