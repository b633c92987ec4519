package deploy

import (
	"context"
	"errors"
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

// printNewGroups names the groups that gain a member.
func (d *deployment) printNewGroups() {
	members, isNew := make(map[string][]string), make(map[string]bool)
	for _, spec := range d.specs.Services {
		if g, isMember := volumeplace.GroupOf(&spec); isMember {
			members[g.String()] = append(members[g.String()], spec.Name)
			if volumeplace.ParseGroup(d.deployed[spec.Name].Spec.Labels).Name != g.Name {
				isNew[g.String()] = true
			}
		}
	}
	for _, g := range slices.Sorted(maps.Keys(isNew)) {
		fmt.Fprintf(d.env.Out(), "Keeping %s on one node: %s\n", strings.Join(members[g], ", "), g)
	}
}

// regroup forms the groups again if another deployment has changed them since the check. A stale pin could name
// another node than the one that has the data now.
func (d *deployment) regroup(ctx context.Context, checked map[string]swarm.Service) error {
	sameGroup := func(a, b swarm.Service) bool {
		return a.Spec.Labels[cluster.LabelPlacementGroup] == b.Spec.Labels[cluster.LabelPlacementGroup]
	}
	if maps.EqualFunc(checked, d.deployed, sameGroup) {
		return nil
	}
	problems, err := d.checkWithLeader(ctx, d.steps(d.waves))
	for _, p := range problems {
		if !p.Warning {
			err = errors.Join(err, d.locate(p))
		}
	}
	return err
}
