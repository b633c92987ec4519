package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stack/grouping"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A placement group is a set of services that must run on one node, for example because they share a volume. The leader
// forms the groups when it checks a stack, and the deployment stores them in a label of each service. A group may be
// pinned to a node.

// setGroups gives the services the placement groups that the leader has formed.
func (d *deployment) setGroups(labels map[string]string) {
	for i, spec := range d.specs.Services {
		d.specs.Services[i] = grouping.WithLabel(spec, labels[spec.Name])
	}
}

// nameNewGroups names the groups that gain a member.
func (p *planner) nameNewGroups() {
	if p.DryRun { // the simulation names all
		return
	}
	members, isNew := make(map[string][]string), make(map[string]bool)
	for _, spec := range p.specs.Services {
		if g, isMember := volumeplace.GroupOf(&spec); isMember {
			members[g.String()] = append(members[g.String()], spec.Name)
			if volumeplace.ParseGroup(p.deployed[spec.Name].Spec.Labels).Name != g.Name {
				isNew[g.String()] = true
			}
		}
	}
	for _, g := range slices.Sorted(maps.Keys(isNew)) {
		line := fmt.Sprintf("Keeping %s on one node: %s", strings.Join(members[g], ", "), g)
		p.plan.table.outcomes = append(p.plan.table.outcomes, line)
	}
}

// sameGroups reports whether no other deployment has changed the groups since the check. A stale pin could name another
// node than the one that has the data now.
func sameGroups(checked, now map[string]swarm.Service) bool {
	return maps.EqualFunc(checked, now, func(a, b swarm.Service) bool {
		return a.Spec.Labels[cluster.LabelPlacementGroup] == b.Spec.Labels[cluster.LabelPlacementGroup]
	})
}
