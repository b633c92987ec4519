package volumeplace

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// Each node has its own volume of a given name, so replicas on different nodes do not share data. This file gives the
// reason to refuse more replicas if they would lack the data of the first, and warns if there is no data yet.

// Split returns why a service cannot have more replicas, "" if it can. old is nil for a new service. A node's report
// cannot say that a volume in use is empty, so isEmpty should ask the node. It may be nil.
func Split(snap *cluster.Snapshot, old, s *cluster.Service, isEmpty func(Place) bool) string {
	if why := stopsWaiting(snap, old, s); why != "" || !outgrowsItsVolumes(snap, old, s) {
		return why
	}
	ix := IndexOf(snap)
	d := decision{Index: ix, snap: snap, service: s, volumes: volumesOf(Sample(s, 1), nil)}
	for _, name := range commonVolumes(s) {
		nodes := ix.holders(snap, name)
		if home := Home(Next(snap, old, SingleSlot(snap, old))); hadOneVolume(snap, old) && home != "" {
			nodes = []string{snap.Volume(name).Follow(home)} // what other nodes have under the name is not its data
		}
		if len(nodes) != 1 || len(d.copiesOf(name)) > 0 {
			continue
		}
		p := Place{name, nodes[0]}
		mayHaveData := snap.Node(p.Node) == nil || ix.hasCopy(snap, p) // a removed node has no report
		isAvailable := takesTasks(snap.Node(p.Node))
		if isAvailable && !mayRunElsewhere(snap, s, p.Node) || !mayHaveData || isEmpty != nil && isEmpty(p) {
			continue
		}
		if !isAvailable { // pending replicas would not remember where the data is
			return fmt.Sprintf("%s cannot get more replicas while %s, which has its volume %s, accepts no tasks; "+
				"bring that node back, or move the volume", s.Spec.Name, nodeName(snap, p.Node), name)
		}
		return fmt.Sprintf("replicas of %[1]s on other nodes would lack the data of volume %[2]s, which is only on %[3]s; "+
			"to share it, keep them on that node with --constraint-add node.hostname==%[3]s; to give each replica a "+
			"separate volume, add --replicas-max-per-node 1; these flags of 'miniswarm service update' are "+
			"constraints and max_replicas_per_node under deploy.placement in a Compose file",
			s.Spec.Name, name, nodeName(snap, p.Node))
	}
	return ""
}

// outgrowsItsVolumes reports whether a service gets more replicas, although nobody has said that they are to have
// separate data. One that was created with several replicas is meant so, unless it has a domain.
func outgrowsItsVolumes(snap *cluster.Snapshot, old, s *cluster.Service) bool {
	if old == nil || settings.Replicas(&s.Spec) <= settings.Replicas(&old.Spec) || !Stays(s) || !severalReplicas(s) {
		return false
	}
	if p := s.Spec.TaskTemplate.Placement; p != nil && p.MaxReplicas > 0 {
		return false
	}
	return hadOneVolume(snap, old) || cluster.HasDomain(s.Spec.Labels)
}

// hadOneVolume reports whether a service has one replica or has grown from one, and all its replicas have had their
// volumes on one node. The slots that a service is scaled down from remember their nodes.
func hadOneVolume(snap *cluster.Snapshot, s *cluster.Service) bool {
	var nodes []string
	hadOne := settings.Replicas(&s.Spec) <= 1
	for t := range snap.TasksOfService(s.ID) {
		hadOne = hadOne || t.Slot == 2 && t.Replaces == "" && t.SpecVersion.Index > 0 // an update has added it
		if names := Names(t, nil); len(names) > 0 && Home(t) != "" &&
			t == Record(slices.Collect(snap.TasksOfSlot(s.ID, t.Slot))) {
			nodes = append(nodes, snap.Volume(names[0]).Follow(Home(t)))
		}
	}
	return hadOne && len(slices.Compact(nodes)) == 1
}

// stopsWaiting returns why a service cannot have more replicas while its only one waits for replica volumes: as one of
// several, it would start without them.
func stopsWaiting(snap *cluster.Snapshot, old, s *cluster.Service) string {
	if old == nil || replicadata.IsSingle(s) || !settings.StayWithVolumes.Bool(s.Spec.Labels) {
		return ""
	}
	for t := range snap.TasksOfService(old.ID) {
		if hint := HowToStartEmpty(snap, old, t); hint != "" && t.Wanted() {
			return fmt.Sprintf("%s waits for its data on node %s, and as one of several replicas it would start empty; "+
				"bring that node back first%s", replicaName(s, t.Slot), nodeName(snap, replicadata.NodeOf(snap, t)), hint)
		}
	}
	return ""
}

// furtherReplicas says that replicas will not see each other's data. Of a new service it says so only if that has a
// domain: the members of a store are meant to have a volume each, and those of a site are not.
func furtherReplicas(snap *cluster.Snapshot, old, s *cluster.Service) []string {
	names := commonVolumes(s)
	isNewSite := old == nil && cluster.HasDomain(s.Spec.Labels) && severalReplicas(s)
	if len(names) == 0 || !isNewSite && !outgrowsItsVolumes(snap, old, s) {
		return nil
	}
	isFilled := func(m mount.Mount) bool { id, _ := cluster.Seed(m); return m.Source == names[0] && id != "" }
	isCode := old == nil && slices.ContainsFunc(s.Spec.TaskTemplate.ContainerSpec.Mounts, isFilled)
	if !spreads(snap, s) || isCode || !slices.Contains(writtenBy(s), names[0]) {
		return nil
	}
	return []string{fmt.Sprintf("each node has its own volume %s: replicas of %s on other nodes do not see the data "+
		"of the first; to share it, keep them on one node with the constraint node.hostname==NODE",
		names[0], s.Spec.Name)}
}

// mayRunElsewhere reports whether a new replica may start on another node than this one. Drained nodes count only if it
// would be pending until then.
func mayRunElsewhere(snap *cluster.Snapshot, s *cluster.Service, id string) bool {
	constraints, home := parsed(&s.Spec.TaskTemplate), snap.Node(id)
	startsAtOnce := takesTasks(home) && meets(home, constraints)
	for n := range snap.Nodes() {
		if lacksExternalData(snap, s, n) {
			continue
		}
		if n.ID != id && meets(n, constraints) && (n.Spec.Availability != swarm.NodeAvailabilityDrain || !startsAtOnce) {
			return true
		}
	}
	return false
}

// spreads reports whether a service has more than one node for its replicas.
func spreads(snap *cluster.Snapshot, s *cluster.Service) bool {
	for n := range snap.Nodes() {
		if takesTasks(n) && meets(n, parsed(&s.Spec.TaskTemplate)) {
			return mayRunElsewhere(snap, s, n.ID)
		}
	}
	return false
}

// commonVolumes returns the local volumes that all replicas mount by one name.
func commonVolumes(s *cluster.Service) (names []string) {
	for _, v := range volumesOf(Sample(s, 1), nil) {
		if !v.ofSlot && v.kind == named {
			names = append(names, v.name)
		}
	}
	return names
}
