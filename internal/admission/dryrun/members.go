package dryrun

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
)

// A replicated store is a group of services, its members, that replicate data among themselves and so are updated one
// at a time. This file finds their order in the steps of a dry run's simulation.

// memberOrders returns, for each replicated store whose members were replaced in turn, their names in that order.
func memberOrders(snap *cluster.Snapshot, plans []ServicePlan) (orders [][]string) {
	stores := members.Find(snap.Services())
	plans = slices.DeleteFunc(slices.Clone(plans), func(p ServicePlan) bool {
		return !stores.Has(p.ID) || len(p.Start) == 0 || len(p.Stop) == 0
	})
	slices.SortFunc(plans, func(a, b ServicePlan) int { return inOrder(a.Start[0], b.Start[0]) })
	byStore := make(map[string][]ServicePlan)
	for _, p := range plans {
		byStore[stores[p.ID][0]] = append(byStore[stores[p.ID][0]], p)
	}
	for _, store := range byStore {
		var names []string
		inTurn := len(store) > 1
		for i, p := range store {
			names = append(names, p.Name)
			inTurn = inTurn && (i == 0 || store[i-1].Start[0].step < p.Stop[0].step)
		}
		if inTurn {
			orders = append(orders, names)
		}
	}
	slices.SortFunc(orders, slices.Compare)
	return orders
}
