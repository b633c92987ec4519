package volumetransfer

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// recordExpiries returns the changes that keep the stored dates up to date.
func recordExpiries(snap *cluster.Snapshot, byNode map[string]*nodeExpiry, now time.Time) (changes []cluster.Change) {
	names := replicaVolumes(snap)
	if len(names) == 0 {
		return nil
	}
	byName := make(map[string][]volumelist.Entry)
	for _, e := range volumelist.Of(snap, now, names...).Volumes {
		if result := byNode[e.NodeID]; result != nil && result.err == nil {
			e.Expires = result.dateOf(e, now)
		}
		byName[e.Name] = append(byName[e.Name], e)
	}
	for _, name := range names {
		changes = append(changes, recordExpiry(snap, name, byName[name])...)
	}
	return changes
}

// dateOf returns when an entry expires. The stored date stays while it is about right, to spare the log.
func (r *nodeExpiry) dateOf(e volumelist.Entry, now time.Time) time.Time {
	i := slices.IndexFunc(r.unused, func(v replicadata.Unused) bool { return v.Name == e.Name })
	if i < 0 {
		return time.Time{}
	}
	if date := now.Add(replicadata.Retention - r.unused[i].For).Round(0); date.Sub(e.Expires).Abs() > time.Hour {
		return date
	}
	return e.Expires
}

// recordExpiry returns the change of one name's record, if it needs any.
func recordExpiry(snap *cluster.Snapshot, name string, entries []volumelist.Entry) []cluster.Change {
	stored := snap.Volume(name)
	was := cmp.Or(stored, &cluster.Volume{Name: name})
	if was.Transfer != nil {
		return nil
	}
	v := editable(was)
	v.Adopted, v.Expires = replicadata.IsAdopted(snap, name), nil
	isGone := len(v.Leftovers) == 0
	for _, e := range entries {
		if e.LeftBehind && (e.Doubt == volumelist.Missing || e.Doubt == volumelist.NodeRemoved) {
			continue
		}
		isGone = false
		if _, isRecorded := was.Expires[e.NodeID]; e.State == volumelist.Outdated && (isRecorded || e.Doubt == "") {
			if v.Expires == nil {
				v.Expires = make(map[string]time.Time)
			}
			v.Expires[e.NodeID] = e.Expires
		}
	}
	switch {
	case isGone && stored != nil:
		return []cluster.Change{cluster.RemoveSeen(stored)}
	case v.Adopted == was.Adopted && maps.EqualFunc(v.Expires, was.Expires, time.Time.Equal):
		return nil
	case stored == nil:
		return []cluster.Change{cluster.CreateOf(v)}
	}
	return []cluster.Change{cluster.UpdateOf(v)}
}
