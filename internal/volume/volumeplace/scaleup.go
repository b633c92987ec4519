package volumeplace

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Each node has its own volume of a given name, so replicas on different nodes do not share data. This file warns about
// that when a service gets more replicas, and gives the reason to refuse it for a site: a service with a domain.

// furtherReplicas says that the new replicas of a service that had one do not see its data. Of a new service it says so
// only if that has a domain: the members of a store are meant to have a volume each, and those of a site are not.
func furtherReplicas(snap *cluster.Snapshot, old, s *cluster.Service) []string {
	names := commonVolumes(s, old == nil)
	hadOne := old != nil && Stays(old) && settings.Replicas(&old.Spec) == 1
	newSite := old == nil && cluster.HasDomain(s.Spec.Labels)
	if !hadOne && !newSite {
		return nil
	}
	if len(names) == 0 || !spreads(snap, s) {
		return nil
	}
	return []string{fmt.Sprintf("each node has its own volume %s: replicas of %s on other nodes do not see the data "+
		"of the first; to share it, keep them on one node with the constraint node.hostname==NODE",
		names[0], s.Spec.Name)}
}

// SplitSite returns why a service with a domain cannot have more replicas, "" if it can. Visitors would get its files
// from one replica and not from the next, and their uploads would be scattered.
func SplitSite(snap *cluster.Snapshot, old, s *cluster.Service) string {
	names := commonVolumes(s, true)
	grows := old != nil && settings.Replicas(&s.Spec) > settings.Replicas(&old.Spec)
	if len(names) == 0 || !grows {
		return ""
	}
	if !Stays(s) || !cluster.HasDomain(s.Spec.Labels) || !spreads(snap, s) {
		return ""
	}
	ix := IndexOf(snap)
	for _, name := range names { // otherwise it has no data yet, or has had a volume on each node before
		if holders := ix.holders(snap, name); len(holders) == 1 && snap.Node(holders[0]) != nil {
			return splitText(s.Spec.Name, name, nodeName(snap, holders[0]))
		}
	}
	return ""
}

func splitText(service, volume, node string) string {
	return fmt.Sprintf("replicas of %[1]s on other nodes would serve its domain from an empty volume, because %[2]s is "+
		"only on %[3]s; to let them share it, add node.hostname==%[3]s to deploy.placement.constraints in the Compose "+
		"file, or without a file run 'miniswarm service update --constraint-add node.hostname==%[3]s %[1]s'; "+
		"remove that constraint before you move the volume; if the volume is only a cache, add "+
		"--stay-with-volumes=false (the label %[4]s)", service, volume, node, cluster.LabelStayWithVolumes)
}

// spreads reports whether a service has several replicas, and more than one node for them.
func spreads(snap *cluster.Snapshot, s *cluster.Service) bool {
	constraints, nodes := parsed(&s.Spec.TaskTemplate), 0
	for n := range snap.Nodes() {
		if meets(n, constraints) && n.Spec.Availability != swarm.NodeAvailabilityDrain {
			nodes++
		}
	}
	return severalReplicas(s) && nodes > 1
}

// commonVolumes returns the local volumes that all replicas mount by one name. With onlyData, it leaves out those
// that each node fills with a project's files.
func commonVolumes(s *cluster.Service, onlyData bool) (names []string) {
	t := Sample(s, 1)
	for _, v := range volumesOf(t, nil) {
		if v.ofSlot || v.kind != named {
			continue
		}
		filled := func(m mount.Mount) bool { id, _ := cluster.Seed(m); return m.Source == v.name && id != "" }
		if onlyData && slices.ContainsFunc(t.Spec.ContainerSpec.Mounts, filled) {
			continue
		}
		names = append(names, v.name)
	}
	return names
}
