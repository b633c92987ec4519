package replicadata

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// This file has the only rule by which written data is deleted without a command. It applies to the volumes that their
// node has marked (package replicastore): those that only ever belonged to one of several replicas, and versions that
// start-first or an edit replaced. Without the mark, data stays.

// Retention is how long a marked volume is kept without use.
const Retention = 7 * 24 * time.Hour

// ShortageGrace is how long it is kept on a nearly full disk. A build or a backup file may need the space only briefly.
const ShortageGrace = time.Hour

// Expiring is what one node knows about its marked volumes that nothing uses.
type Expiring struct {
	Volumes []Unused `json:",omitempty"`
	// Free is the free space of their disk, which is nearly full below Reserve. It includes the space of the node's
	// temporary copies. Both are 0 if they are unknown.
	Free, Reserve int64
	// Needed is the free space for which the copy of a release waits, by volume.
	Needed map[string]int64 `json:",omitempty"`
}

// IsNearlyFull reports whether the disk is below its reserve.
func (e Expiring) IsNearlyFull() bool { return e.Free < e.Reserve }

// Unused is a volume that will expire.
type Unused struct {
	Name string
	// For is counted while the node runs, and not by dates, so that a wrong clock cannot shorten it.
	For  time.Duration
	Size int64
	// OnFullDisk is the last part of For in which the disk was always nearly full.
	OnFullDisk time.Duration `json:",omitempty"`
}

// versionOf returns the volume of which this is a replaced version, or "".
func (v Unused) versionOf() string {
	if !IsPrevious(v.Name) {
		return ""
	}
	return v.Name[:strings.LastIndex(v.Name, "-before-")]
}

// Expired returns the volumes to delete now, the oldest first.
func (e Expiring) Expired() (expired []Unused) {
	oldestFirst := slices.SortedFunc(slices.Values(e.Volumes), func(a, b Unused) int {
		return cmp.Or(cmp.Compare(b.For, a.For), strings.Compare(a.Name, b.Name))
	})
	var left int64
	inVersions := make(map[string]int64)
	for _, v := range oldestFirst {
		left += v.Size
		inVersions[v.versionOf()] += v.Size
	}
	for _, v := range oldestFirst {
		// If other files have filled the disk, deleting a little data would only add to the harm.
		relievesDisk := e.IsNearlyFull() && v.OnFullDisk >= ShortageGrace && left >= max(e.Free/10, 1<<20)
		lacking := e.Needed[v.versionOf()] - e.Free
		blocksOwnRelease := lacking > 0 && inVersions[v.versionOf()] >= lacking
		if v.For >= Retention || relievesDisk || blocksOwnRelease {
			expired, e.Free, left = append(expired, v), e.Free+v.Size, left-v.Size
			inVersions[v.versionOf()] -= v.Size
		}
	}
	return expired
}
