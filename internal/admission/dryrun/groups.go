package dryrun

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A placement group is a set of services that must run on one node, for example because they share a volume. This file
// describes the groups in the output of a dry run.

// placementGroups returns a line for the group of each planned service, with its reason and members.
func placementGroups(snap *cluster.Snapshot, plans []ServicePlan) (lines []string) {
	planned := make(map[string]bool)
	for _, p := range plans {
		planned[p.ID] = true
	}
	members := make(map[volumeplace.GroupID][]string)
	shown := make(map[volumeplace.GroupID]volumeplace.Group)
	for s := range snap.Services() {
		if g, isMember := volumeplace.GroupOf(&s.Spec); isMember {
			if members[g.GroupID] = append(members[g.GroupID], s.Spec.Name); planned[s.ID] {
				shown[g.GroupID] = g
			}
		}
	}
	for g := range maps.Values(shown) {
		slices.Sort(members[g.GroupID])
		lines = append(lines, fmt.Sprintf("%s keeps %s on one node", g, strings.Join(members[g.GroupID], ", ")))
	}
	slices.Sort(lines)
	return lines
}

func inGroup(snap *cluster.Snapshot, service string) bool {
	s := snap.Service(service)
	return s != nil && volumeplace.InGroup(s)
}
