package volumetransfer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// This file deletes the outdated replica volumes (anonymous volumes and writable files) of removed services, and of
// services with several replicas, once they have expired. No other volume is ever deleted unasked.

const (
	expiryInterval = 20 * time.Second
	removalTimeout = 10 * time.Minute
)

// expire runs until ctx ends. Whatever fails is tried again in the next round.
func (c *Carrier) expire(ctx context.Context) {
	for retry.Sleep(ctx, expiryInterval) {
		if len(replicaVolumes(c.cfg.Store.Snapshot())) == 0 {
			continue
		}
		if err := c.expireOnce(ctx); err != nil && ctx.Err() == nil {
			c.cfg.Logger.Debug("cannot expire outdated volumes", "err", err)
		}
	}
}

func (c *Carrier) expireOnce(ctx context.Context) error {
	snap, err := c.cfg.Store.Read(ctx) // a former leader must delete nothing
	if err != nil {
		return err
	}
	now := c.cfg.Now()
	changes, expired := planExpiry(snap, now)
	if len(changes) > 0 {
		if _, err := c.cfg.Store.Propose(ctx, &cluster.Txn{Time: now, Changes: changes}); err != nil {
			return err
		}
	}
	for _, e := range expired {
		err = cmp.Or(c.removeExpired(ctx, e), err)
	}
	return err
}

func (c *Carrier) removeExpired(ctx context.Context, e volumelist.Entry) error {
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	// A name alone does not prove that miniswarm has created the volume.
	info, err := c.cfg.Nodes.Inspect(ctx, e.NodeID, e.Name)
	if err != nil || info.Labels[replicadata.LabelTarget] == "" {
		return err
	}
	_, expired := planExpiry(c.cfg.Store.Snapshot(), c.cfg.Now()) // the calls so far may have taken long
	if !slices.ContainsFunc(expired, func(o volumelist.Entry) bool { return o.Name == e.Name && o.NodeID == e.NodeID }) {
		return nil
	}
	if _, err := c.cfg.Nodes.RemoveOutdated(ctx, e.NodeID, e.Name); err != nil { // the node refuses one that is in use
		return err
	}
	c.cfg.Logger.Info("deleted expired volume", "volume", e.Name, "node", e.Node)
	return nil
}

// replicaVolumes returns the ordered names of the replica volumes that nodes report, or that have a record.
func replicaVolumes(snap *cluster.Snapshot) (names []string) {
	for n := range snap.Nodes() {
		for _, v := range n.Volumes() {
			names = append(names, v.Name)
		}
	}
	for v := range snap.Volumes() {
		names = append(names, v.Name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, ok := replicadata.Parse(name)
		return !ok
	})
}

// planExpiry returns the changes that keep the times of expiry up to date, and the volumes to delete now.
func planExpiry(snap *cluster.Snapshot, now time.Time) (changes []cluster.Change, expired []volumelist.Entry) {
	names := replicaVolumes(snap)
	if len(names) == 0 || snap.CheckFeature(cluster.FeatureAllData) != nil {
		return nil, nil
	}
	entries := volumelist.Of(snap, now, names...).Volumes
	byName := make(map[string][]volumelist.Entry)
	for _, e := range entries {
		byName[e.Name] = append(byName[e.Name], e)
	}
	for _, name := range names {
		changes = append(changes, recordExpiry(snap, name, byName[name])...)
	}
	bySlot := make(map[replicadata.Owner][]volumelist.Entry)
	for _, e := range entries {
		v := snap.Volume(e.Name)
		isRecorded := v != nil && !v.Expires[e.NodeID].IsZero()
		if e.Expires.IsZero() || !isRecorded || v.Transfer != nil {
			continue
		}
		owner, _ := replicadata.Parse(e.Name)
		slot := replicadata.Owner{Service: owner.Service, Slot: owner.Slot, Path: owner.Path}
		if owner.Slot == 0 {
			slot.Service += "." + e.NodeID // the slots of a global service are its nodes
		}
		bySlot[slot] = append(bySlot[slot], e)
	}
	for _, slot := range bySlot {
		for _, e := range slot {
			if isDue := !now.Before(e.Expires) || isDisplaced(e, slot); isDue && e.Doubt == "" {
				expired = append(expired, e)
			}
		}
	}
	return changes, expired
}

// isDisplaced reports whether enough later volumes of its slot and path make an entry expire early. Those that became
// outdated together count as one. The largest stays: a few fresh starts must not push out the only real data.
func isDisplaced(e volumelist.Entry, slot []volumelist.Entry) bool {
	later, isLargest := make(map[int64]bool), true
	for _, o := range slot {
		isLater := o.Expires.After(e.Expires)
		if isLater {
			later[o.Expires.Unix()] = true
		}
		if o.Size > e.Size || o.Size == e.Size && isLater {
			isLargest = false
		}
	}
	return len(later) >= replicadata.MaxExpiring && !isLargest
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
		_, isRecorded := was.Expires[e.NodeID]
		awaitsNode := !isRecorded && !e.Expires.IsZero() && e.Doubt != "" // the days count from when it is in reach
		if e.State == volumelist.Outdated && !awaitsNode {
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
