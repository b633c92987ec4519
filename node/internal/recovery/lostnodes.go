package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// This file rewrites a backup's state for 'recover --all', after the loss of all machines. The old nodes are removed,
// and their data counts as moved to this machine. So replicas follow their volumes as after a move, and wait for those
// that are not restored as after the removal of a node. A "place" is a volume's location: its name and the id of its
// node. A task's "home" is the node with its volumes. An OutdatedVolume records that a volume's data has moved from one
// node to another.

// oneOfEachName chooses which volume to restore when several nodes had volumes of the same name. It prefers a volume
// that a replica uses, then the node with the lowest replica slot, then the node with the most data. The chosen volumes
// thus come from one node if possible, so that volumes which belong together stay together. A host path, too, can get
// the data of only one node.
func oneOfEachName(snap *cluster.Snapshot, volumes []archive.Volume) []archive.Volume {
	count, sizes := map[string]int{}, map[string]int64{}
	for _, v := range volumes {
		count[v.Name]++
		sizes[v.NodeID] += v.Size
	}
	used, firstSlots := map[volumeplace.Place]int{}, map[string]int{}
	for t := range snap.Tasks() {
		for _, p := range placesOf(snap, t) {
			if t.Wanted() && t.Slot > 0 && count[p.Volume] > 1 {
				used[p], firstSlots[p.Node] = 1, min(t.Slot, cmp.Or(firstSlots[p.Node], math.MaxInt))
			}
		}
	}
	use := func(v archive.Volume) int { return used[volumeplace.Place{Volume: v.Name, Node: v.NodeID}] }
	slot := func(v archive.Volume) int { return cmp.Or(firstSlots[v.NodeID], math.MaxInt) }
	sorted := slices.SortedStableFunc(slices.Values(volumes), func(a, b archive.Volume) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), use(b)-use(a), cmp.Compare(slot(a), slot(b)),
			cmp.Compare(sizes[b.NodeID], sizes[a.NodeID]), cmp.Compare(a.NodeID, b.NodeID))
	})
	var chosen []archive.Volume
	for _, v := range sorted {
		collides := func(o archive.Volume) bool { return o.Name == v.Name || o.Contains(v) || v.Contains(o) }
		if !slices.ContainsFunc(chosen, collides) {
			chosen = append(chosen, v)
		}
	}
	return chosen
}

// placesOf returns where the task has its volumes.
func placesOf(snap *cluster.Snapshot, t *cluster.Task) (places []volumeplace.Place) {
	if home := volumeplace.Home(t); home != "" {
		for _, name := range volumeplace.Names(t, snap.Node(home)) {
			places = append(places, volumeplace.Place{Volume: name, Node: snap.Volume(name).Follow(home)})
		}
	}
	return places
}

// forgetNodes removes all nodes, and refuses their certificates in c. The replicas start at once, whatever their
// restart policies say: they have not failed.
func forgetNodes(snap *cluster.Snapshot, c *cluster.Cluster, now time.Time) (changes []cluster.Change) {
	removed := map[string]time.Time{}
	maps.Copy(removed, c.Removed)
	for n := range snap.Nodes() {
		removed[n.ID] = now.Add(identity.RemovedFor(c.Spec.CAConfig.NodeCertExpiry))
		for _, change := range simulate.NodeRemoval(snap, n, now) {
			if t := snap.Task(change.ID); change.Kind == cluster.KindTask && isReplica(snap, t) {
				change = cluster.UpdateOf(unassigned(snap, t, now))
			}
			changes = append(changes, change)
		}
	}
	c.Removed = removed
	return changes
}

func isReplica(snap *cluster.Snapshot, t *cluster.Task) bool {
	s := snap.Service(t.ServiceID)
	return s != nil && s.Spec.Mode.Replicated != nil && t.Wanted()
}

// unassigned returns the task as it was before it got a node, but with the place of its data and with the
// addresses that its peers may have stored. The old machines are no part of the new overlay networks.
func unassigned(snap *cluster.Snapshot, t *cluster.Task, now time.Time) *cluster.Task {
	next := *t
	next.Labels = nil // they name nodes
	if home := volumeplace.Home(t); home != "" {
		next.Labels = map[string]string{cluster.LabelVolumeNode: home}
		for _, key := range []string{
			replicadata.LabelPaths, replicadata.LabelWritten, replicadata.LabelOwner, replicadata.LabelWasSingle,
		} {
			if value := t.Labels[key]; value != "" {
				next.Labels[key] = value
			}
		}
	}
	slot := slices.Collect(snap.TasksOfSlot(t.ServiceID, t.Slot))
	next.Labels = replicadata.WithHostname(next.Labels, replicadata.NextHostname(snap, snap.Service(t.ServiceID), t, slot))
	next.NodeID, next.NetworksAttachments, next.GenericResources, next.Details = "", nil, nil, nil
	next.RunningSince = time.Time{}
	for _, a := range t.NetworksAttachments {
		// A task that is held back may have the address of the task that it waits for.
		if t.DesiredState == swarm.TaskStateRunning && !cluster.Terminal(t.Status.State) &&
			!a.Network.Spec.Ingress && len(a.Addresses) > 0 {
			next.NetworksAttachments = append(next.NetworksAttachments, a)
		}
	}
	next.Status = swarm.TaskStatus{State: swarm.TaskStatePending, Timestamp: now, Message: "restored from a backup"}
	return &next
}

// restoredPlaces maps an old volume location to true if its tasks can continue on this machine: the volume is restored,
// is a cache, or was never created. The locations that [fullBackup.unrestored] returns map to false.
func (w *fullBackup) restoredPlaces(snap *cluster.Snapshot) map[volumeplace.Place]bool {
	places := map[volumeplace.Place]bool{}
	for _, p := range w.unrestored(snap) {
		places[p] = false
	}
	for _, v := range w.volumes {
		places[volumeplace.Place{Volume: v.Name, Node: v.NodeID}] = true
	}
	for _, o := range w.index.LeftOut {
		if o.Cache {
			places[volumeplace.Place{Volume: o.Volume, Node: o.NodeID}] = true
		}
	}
	addNestedPlaces(snap, places)
	for t := range snap.Tasks() {
		for _, p := range placesOf(snap, t) {
			if _, isReplicaVolume := replicadata.Parse(p.Volume); isReplicaVolume {
				continue // nothing waits for one that was never written to
			}
			n := snap.Node(p.Node)
			neverMade := n != nil && n.LacksVolume(p.Volume) && !slices.Contains(snap.VolumeNodes(p.Volume), p.Node)
			if isReplica(snap, t) && neverMade && !hasVolume(w.index.Volumes, p.Volume, p.Node) {
				places[p] = true
			}
		}
	}
	maps.DeleteFunc(places, func(p volumeplace.Place, continues bool) bool {
		return continues && w.lacks(p.Volume, p.Node)
	})
	return places
}

// unrestored returns the skipped named volumes, and the missing data, of global services. See [volumeplace.Unrestored].
func (w *fullBackup) unrestored(snap *cluster.Snapshot) (places []volumeplace.Place) {
	for _, v := range w.index.Volumes {
		if v.IsNamed() {
			places = append(places, volumeplace.Place{Volume: v.Name, Node: v.NodeID})
		}
	}
	for _, o := range w.end.Missing {
		places = append(places, volumeplace.Place{Volume: o.Volume, Node: o.NodeID})
	}
	return slices.DeleteFunc(places, func(p volumeplace.Place) bool {
		return hasVolume(w.volumes, p.Volume, p.Node) || snap.Node(p.Node) == nil ||
			!volumeplace.OnlyGlobalUsers(snap, p.Volume)
	})
}

// moveVolumes records each location in places as moved to node (true) or as not restored (false). Transfers and standby
// copies were lost with the machines.
func moveVolumes(snap *cluster.Snapshot, places map[volumeplace.Place]bool, node string, now time.Time) (
	changes []cluster.Change, warnings []string,
) {
	records := map[string]*cluster.Volume{}
	for old := range snap.Volumes() {
		v := &cluster.Volume{Name: old.Name, Meta: old.Meta, Adopted: old.Adopted, Hostnames: map[string]string{}}
		maps.Copy(v.Hostnames, old.Hostnames)
		for _, o := range old.Outdated {
			o.Unrestored = volumeplace.Unrestored(o)
			if places[volumeplace.Place{Volume: v.Name, Node: o.MovedTo}] {
				o = cluster.OutdatedVolume{Node: o.Node, MovedTo: node, Since: now}
			}
			v.Outdated = append(v.Outdated, o)
		}
		if records[v.Name] = v; len(old.Copies) > 0 {
			warnings = append(warnings, fmt.Sprintf("volume %[1]s no longer has a standby copy or a copy schedule: "+
				"once there is another node, run 'miniswarm volume copy %[1]s NODE'", v.Name))
		}
	}
	for _, p := range slices.SortedFunc(maps.Keys(places), func(a, b volumeplace.Place) int {
		return cmp.Compare(a.Node, b.Node)
	}) {
		if records[p.Volume] == nil {
			records[p.Volume] = &cluster.Volume{Name: p.Volume, Hostnames: map[string]string{}}
		}
		v := records[p.Volume]
		entry := cluster.OutdatedVolume{Node: p.Node, MovedTo: node, Since: now}
		if !places[p] {
			entry.MovedTo, entry.Unrestored = p.Node, true
		}
		v.Outdated = append(v.Outdated, entry)
		if n := snap.Node(p.Node); n != nil {
			v.Hostnames[p.Node] = n.Description.Hostname
		}
	}
	for _, name := range slices.Sorted(maps.Keys(records)) {
		if snap.Volume(name) == nil {
			changes = append(changes, cluster.CreateOf(records[name]))
		} else {
			changes = append(changes, cluster.UpdateOf(records[name]))
		}
	}
	return changes, warnings
}

// refuseSurvivors refuses to forget a manager that responds: its replicas would run a second time.
func (p *Plan) refuseSurvivors(snap *cluster.Snapshot) error {
	for n := range snap.Nodes() {
		if p.survivors[n.ID] {
			return apierror.Conflict("manager %s of this cluster still answers at %s, so its services would run twice, "+
				"each on its own data. Switch the old machines off, or add --trial to try the backup; "+
				"--force recovers anyway", n.Name(), n.ManagerAddr)
		}
	}
	return nil
}

// replaceNodes returns the changes for 'recover --all', and edits c.
func (p *Plan) replaceNodes(snap *cluster.Snapshot, c *cluster.Cluster, now time.Time) []cluster.Change {
	volumes, warnings := moveVolumes(snap, p.full.restoredPlaces(snap), p.Report.NodeID, now)
	p.Report.Warnings = append(p.Report.Warnings, warnings...)
	// The store raises the level only for changes that pass through the log.
	c.FeatureLevel, c.PastLevel2 = max(c.FeatureLevel, cluster.MinFeatureLevel), true
	return append(forgetNodes(snap, c, now), volumes...)
}
