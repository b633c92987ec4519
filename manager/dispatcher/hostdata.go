package dispatcher

import (
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// sentHostData tracks the paths that a node must register as volumes.
type sentHostData struct {
	sent []cluster.HostData
	// bound has what the services' labels said at the index parsed.
	bound  []boundPath
	parsed uint64
}

// boundPath is host data that a service has as a bind mount.
type boundPath struct {
	cluster.HostData
	service string
	group   volumeplace.Group
}

// difference returns all of a node's paths, or nil if it has been sent them.
func (s *sentHostData) difference(snap *cluster.Snapshot, nodeID string) []cluster.HostData {
	if index := snap.Modified(cluster.KindService); index != s.parsed {
		s.bound, s.parsed = boundPaths(snap), index
	}
	paths := []cluster.HostData{}
	for _, p := range s.bound {
		if !slices.Contains(paths, p.HostData) && p.isOn(snap, nodeID) {
			paths = append(paths, p.HostData)
		}
	}
	if s.sent != nil && slices.Equal(paths, s.sent) {
		return nil
	}
	s.sent = paths
	return paths
}

// boundPaths leaves out directories that miniswarm created, which get their volumes from their mounts.
func boundPaths(snap *cluster.Snapshot) (paths []boundPath) {
	created := map[string]bool{}
	for s := range snap.Services() {
		for _, h := range hostdata.Of(&s.Spec) {
			paths = append(paths, boundPath{h, s.ID, volumeplace.ParseGroup(s.Spec.Labels)})
			byName := func(m mount.Mount) bool { return m.Source == h.Volume }
			created[h.Volume] = created[h.Volume] || slices.ContainsFunc(s.Spec.TaskTemplate.ContainerSpec.Mounts, byName)
		}
	}
	return slices.DeleteFunc(paths, func(p boundPath) bool { return created[p.Volume] })
}

// isOn reports whether the service has its data on a node. A service without tasks may still be pinned there.
func (p boundPath) isOn(snap *cluster.Snapshot, nodeID string) bool {
	v := snap.Volume(p.Volume)
	if v.OutdatedOn(nodeID) {
		return false
	}
	mounts := func(m mount.Mount) bool { return hostdata.Contains(p.HostData, m) }
	for t := range snap.TasksOfNode(nodeID) {
		hasStarted := t.Status.State == swarm.TaskStateRunning || t.Status.ContainerStatus != nil
		if t.ServiceID == p.service && hasStarted && slices.ContainsFunc(t.Spec.ContainerSpec.Mounts, mounts) {
			return true
		}
	}
	return p.group.IsPinned() && v.Follow(p.group.Node) == nodeID
}

// changesHostData reports whether the event of a service changes its host data.
func changesHostData(ev cluster.Event) bool {
	label := func(o cluster.Object) string {
		if s, ok := o.(*cluster.Service); ok {
			return s.Spec.Labels[cluster.LabelHostData]
		}
		return ""
	}
	return label(ev.Old) != label(ev.New)
}
