package grouping

import (
	"slices"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// member is a service of the deployment that may join a placement group: a set of services that run on one node,
// usually because they share data.
type member struct {
	*cluster.Service
	// old is the currently deployed service, or nil. was is its current group.
	old *cluster.Service
	was volumeplace.Group
	// volumes has the names of its local volumes, and paths its data directories, whether volumes or bind mounts.
	volumes, paths []string
	directories    []api.HostDirectory
	// eligible has the nodes that meet its constraints.
	eligible []string
	// locations has, for each directory, the nodes from which the member may take it.
	locations []location
}

func (m *member) name() string { return m.Spec.Name }

func newMember(snap *cluster.Snapshot, s *cluster.Service, directories []api.HostDirectory) *member {
	m := &member{Service: s, old: snap.Service(s.ID), directories: directories}
	if m.old != nil {
		m.was, _ = volumeplace.GroupOf(&m.old.Spec)
	}
	for _, mnt := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
		if dir := cluster.CreatedFolder(mnt); dir != "" {
			m.paths = append(m.paths, dir)
		} else if volumeplace.IsLocal(mnt) && !volumeplace.HasNameTemplate(mnt) {
			m.volumes = append(m.volumes, mnt.Source)
		}
	}
	for _, dir := range directories {
		m.paths = append(m.paths, dir.Path)
	}
	constraints, _ := scheduler.ParseConstraints(placementOf(&s.Spec).Constraints) // validation reports an error
	for n := range snap.Nodes() {
		if !slices.ContainsFunc(constraints, func(c scheduler.Constraint) bool { return !c.Matches(n) }) {
			m.eligible = append(m.eligible, n.ID)
		}
	}
	return m
}

// deployedMember returns the member for a service as it is deployed.
func deployedMember(snap *cluster.Snapshot, s *cluster.Service) *member {
	m := newMember(snap, s, nil)
	for _, dir := range m.was.Directories {
		if volumeplace.Binds(&s.Spec.TaskTemplate, dir) {
			m.paths = append(m.paths, dir)
			m.locations = append(m.locations, location{path: dir, used: []string{m.was.NodeOf(snap, dir)}, isFixed: true})
		}
	}
	return m
}

func placementOf(spec *swarm.ServiceSpec) swarm.Placement {
	if p := spec.TaskTemplate.Placement; p != nil {
		return *p
	}
	return swarm.Placement{}
}

// MayJoin reports whether a service of a deployment can be a member of a group.
func MayJoin(spec *swarm.ServiceSpec) bool {
	isHost := func(n swarm.NetworkAttachmentConfig) bool { return n.Target == network.NetworkHost }
	portsCollide := volumeplace.Concurrency(spec) > 1 && slices.ContainsFunc(spec.TaskTemplate.Networks, isHost)
	return !volumeplace.OptsOut(spec) && !portsCollide
}

// isIndivisible reports whether the member's replicas are on one node with or without a group.
func (m *member) isIndivisible() bool {
	isFixed := func(l location) bool { return l.isFixed }
	return volumeplace.Concurrency(&m.Spec) <= 1 || slices.ContainsFunc(m.locations, isFixed)
}

// isPinned reports whether the member has data in a directory of one node.
func (m *member) isPinned() bool {
	return m.isIndivisible() && slices.ContainsFunc(m.locations, func(l location) bool { return len(l.used) == 1 })
}
