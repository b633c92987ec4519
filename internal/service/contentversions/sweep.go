package contentversions

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// Sweeper finds the old versions of secrets and configs that nothing needs. It costs nothing in a cluster that has no
// such versions. The zero Sweeper is ready for use.
type Sweeper struct {
	// replaced has the replaced versions as of the log index listed.
	replaced map[Reference]cluster.Object
	listed   uint64
	// clean is the log index at which nothing was left to remove.
	clean uint64
}

// Due returns the transaction that removes them, or nil if there are none.
func (s *Sweeper) Due(snap *cluster.Snapshot, now time.Time) *cluster.Txn {
	if modified := max(snap.Modified(cluster.KindSecret), snap.Modified(cluster.KindConfig)); modified != s.listed {
		s.replaced, s.listed = replacedVersions(snap), modified
	}
	if len(s.replaced) == 0 || snap.Index() == s.clean {
		return nil
	}
	unneeded := maps.Clone(s.replaced)
	for task := range snap.NeededSpecs() {
		for ref := range References(task) {
			delete(unneeded, ref)
		}
		if len(unneeded) == 0 {
			s.clean = snap.Index()
			return nil
		}
	}
	// A new task takes its spec from its service or from another task, so tasks need no transaction precondition.
	txn := &cluster.Txn{Time: now, Guards: []cluster.Guard{
		{Kind: cluster.KindService, Index: snap.Index()}, {Kind: cluster.KindRelease, Index: snap.Index()},
	}}
	for _, ref := range slices.SortedFunc(maps.Keys(unneeded), byID) {
		txn.Changes = append(txn.Changes, cluster.RemoveSeen(unneeded[ref]))
	}
	return txn
}

func replacedVersions(snap *cluster.Snapshot) map[Reference]cluster.Object {
	found := make(map[Reference]cluster.Object)
	for _, k := range kinds {
		for o := range snap.Objects(k) {
			if v := Of(o); v.Replaced {
				found[Reference{k, v.ID, v.Spec.Name}] = o
			}
		}
	}
	return found
}

func byID(a, b Reference) int { return strings.Compare(a.ID, b.ID) }
