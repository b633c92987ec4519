package grouping

import (
	"fmt"
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file finds deployed services that should share a node, because of common data or the Docker socket, but are
// spread over several. A candidate is such a set of services, as links.go computes it.

// Split describes services that need one node, and are on several.
type Split struct{ Text, Advice string }

// Splits checks the stacks that 'miniswarm stack deploy' has deployed, in any version.
func Splits(snap *cluster.Snapshot) (splits []Split) {
	stacks := make(map[string][]*cluster.Service)
	for r := range snap.Releases() {
		stacks[r.Stack] = nil
	}
	for s := range snap.Services() {
		if services, hasRelease := stacks[stackOf(s)]; hasRelease && s.Spec.TaskTemplate.ContainerSpec != nil {
			stacks[stackOf(s)] = append(services, s)
		}
	}
	ix := volumeplace.IndexOf(snap)
	for _, stack := range slices.Sorted(maps.Keys(stacks)) {
		for _, c := range deployedCandidates(snap, stacks[stack]) {
			if split, isSplit := check(snap, ix, c); isSplit {
				splits = append(splits, split)
			}
		}
	}
	return splits
}

func deployedCandidates(snap *cluster.Snapshot, services []*cluster.Service) []candidate {
	slices.SortFunc(services, compareNames)
	var all []*member
	for _, s := range services {
		if MayJoin(&s.Spec) {
			all = append(all, deployedMember(snap, s))
		}
	}
	return withSocket(byData(all), socketUser(services, nil), members.Find(slices.Values(services)))
}

func check(snap *cluster.Snapshot, ix *volumeplace.Index, c candidate) (_ Split, isSplit bool) {
	const optOut = ". If that is intended, say so in deploy.placement, for example with max_replicas_per_node."
	if c.reason == "" {
		return Split{}, false
	}
	nodes, where := dataOf(snap, ix, c)
	if len(nodes) > 1 {
		return Split{
			fmt.Sprintf("%s should run on one node, but the data is on several: %s", c, where),
			"Each replica has its own data; " + c.howToUnite() + optOut,
		}, true
	}
	nodes = append(nodes, volumeplace.TaskNode(snap, tasksOf(snap, c)))
	for _, m := range c.members {
		if why := apart(snap, m.ID, nodes[0]); why != "" {
			return Split{
				fmt.Sprintf("%s should run on one node, but %s %s", c, m.name(), why),
				"Deploy the stack again, and follow its warnings" + optOut,
			}, true
		}
	}
	return Split{}, false
}
