package volumeplace

import (
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
)

// A volume that no service writes cannot fork, so its copies on several nodes are one data set. This file lets the
// services that read it run on each of those nodes.

// writtenBy returns the names of the volumes that a service may write to, or that nodes fill by themselves: with a
// project's files, or by their driver's options.
func writtenBy(s *cluster.Service) (names []string) {
	if c := s.Spec.TaskTemplate.ContainerSpec; c != nil {
		for _, m := range c.Mounts {
			seed, _ := cluster.Seed(m)
			if m.Type == mount.TypeVolume && (!m.ReadOnly || seed != "" || len(driverOptions(m)) > 0) {
				names = append(names, m.Source)
			}
		}
	}
	return names
}

// IsDataSet reports whether services mount a volume, and all only read it.
func IsDataSet(snap *cluster.Snapshot, name string) (isRead bool) {
	for s := range snap.Services() {
		if slices.Contains(writtenBy(s), name) {
			return false
		}
		isRead = isRead || slices.Contains(Names(Sample(s, 1), nil), name)
	}
	return isRead
}

// isOnlyRead reports whether a volume of the task is a data set.
func (d *decision) isOnlyRead(vol volume) bool {
	if vol.kind != named || vol.ofSlot || slices.Contains(writtenBy(d.service), vol.name) {
		return false
	}
	for id := range d.writers[vol.name] {
		if id != d.service.ID { // its stored spec may be an earlier one
			return false
		}
	}
	return true
}

// copiesOf returns the nodes that have a data set, nil unless all volumes of the task are data sets: it stays with one
// that it writes. A volume that is not measured yet may just have been imported, so it counts unless a task has used
// it.
func (d *decision) copiesOf(name string) []string {
	if slices.ContainsFunc(d.volumes, func(vol volume) bool { return !d.isOnlyRead(vol) }) {
		return nil
	}
	return slices.DeleteFunc(d.holders(d.snap, name), func(id string) bool {
		n, u := d.snap.Node(id), d.uses[name][id]
		if n == nil || u == nil || !u.reported {
			return true
		}
		v, _ := n.Volume(name)
		return v.Size == 0 || v.Size == cluster.UnknownSize && u.ended > 0
	})
}

// anyOf returns the destination for a task that may run on each of several nodes.
func (d *decision) anyOf(name string, nodes []string) Destination {
	usable := slices.DeleteFunc(slices.Clone(nodes), func(id string) bool {
		n := d.snap.Node(id)
		if !takesTasks(n) || !meets(n, d.constraints) {
			return true
		}
		v, has := n.Volume(name)
		return has && v.Size == 0
	})
	if len(usable) == 0 {
		return d.on(Place{name, nodes[0]})
	}
	var v Destination
	for n := range d.snap.Nodes() {
		if !slices.Contains(usable, n.ID) {
			v.Avoid = append(v.Avoid, "node.id!="+n.ID)
		}
	}
	return v
}
