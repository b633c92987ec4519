package volumetransfer

import (
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A failover (see restore.go) can also switch to a volume of the same name that the target already has, as after an
// import. That volume is the target's own data, and the other nodes with a volume of that name are its rivals.

// ownDataID stands for the transfer that has made a node's own data.
const ownDataID = "own"

// ownData returns the node's current data under the name, nil if it has none.
func (p *preflight) ownData(volume, node string) (*restorableCopy, error) {
	info, err := p.inspect(node, volume)
	if err != nil || info.Empty || p.snap.Volume(volume).OutdatedOn(node) {
		return nil, err
	}
	return &restorableCopy{transfer: ownDataID, bytes: info.Bytes, inPlace: true}, nil
}

// inPlaceOfRival returns the node's own data as a copy of the volume that it can replace, nil if there is none.
func (p *preflight) inPlaceOfRival(volume, node string) (*restorableCopy, error) {
	own, err := p.ownData(volume, node)
	if own == nil || len(writers(p.snap, node, []string{volume})) > 0 {
		return nil, err
	}
	switch nodes := rivals(p.snap, volume, node); len(nodes) {
	case 0:
		return nil, nil
	case 1:
		own.of = nodes[0]
		return own, nil
	default:
		return nil, apierror.Conflict("the data on %s can replace one volume %s, but there are several (%s); "+
			"save the others with 'miniswarm volume export', and delete their data with "+
			"'miniswarm volume rm --node NODE %[2]s'", p.name(node), volume, p.names(nodes))
	}
}

// rivals returns the other nodes with the name: those that replicas wait for, or else those whose volume has users, or
// else all.
func rivals(snap *cluster.Snapshot, volume, node string) []string {
	waiting := awaited(snap, volume)
	if delete(waiting, node); len(waiting) > 0 {
		return slices.Sorted(maps.Keys(waiting))
	}
	others := slices.DeleteFunc(snap.VolumeNodes(volume), func(id string) bool { return id == node })
	used := slices.DeleteFunc(slices.Clone(others), func(id string) bool {
		return len(usersOf(snap, id, []string{volume})) == 0
	})
	if len(used) > 0 {
		return used
	}
	return others
}

// awaited returns the nodes for whose volume of that name tasks wait, each with one of those tasks.
func awaited(snap *cluster.Snapshot, volume string) map[string]*cluster.Task {
	waiting := map[string]*cluster.Task{}
	for s := range snap.Services() {
		if !volumeplace.Pinned(snap, s) {
			continue
		}
		for t := range snap.TasksOfService(s.ID) {
			home := volumeplace.Home(t)
			if t.NodeID == "" && home != "" && t.Wanted() && !cluster.Terminal(t.Status.State) &&
				slices.Contains(volumesOf(snap, t, home), volume) {
				waiting[snap.Volume(volume).Follow(home)] = t
			}
		}
	}
	return waiting
}

// settled is arrived for a request that names no other source. It refuses while a task waits for another node.
func (p *preflight) settled(volume, to string) error {
	waiting := awaited(p.snap, volume)
	for _, node := range slices.Sorted(maps.Keys(waiting)) {
		if node == to {
			continue
		}
		advice := "'miniswarm service ps " + waiting[node].ServiceAnnotations.Name + "' says what you can do"
		if own, _ := p.inPlaceOfRival(volume, to); own != nil { // after an error, the general advice holds
			advice = "to abandon that and continue with the data on " + p.name(to) +
				", run 'miniswarm volume move " + volume + " " + p.name(to) + " --from-copy'"
		}
		return apierror.Conflict("%s has a volume %s, but service %s waits for the one on %s; %s",
			p.name(to), volume, waiting[node].ServiceAnnotations.Name, p.name(node), advice)
	}
	return p.arrived(volume, to)
}

// noteKeptCopies says what becomes of the standby copies of data that is given up.
func (p *preflight) noteKeptCopies(volume, from string) {
	for _, c := range p.edit(volume).Copies {
		if c.From == from && !c.Taken.IsZero() {
			p.notef("The standby copy on %[1]s keeps the data of %[2]s, and is not renewed until you run 'miniswarm "+
				"volume copy --force %[3]s %[1]s'.", p.name(c.Node), p.name(from), volume)
		}
	}
}
