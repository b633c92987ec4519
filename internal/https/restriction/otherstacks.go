package restriction

import (
	"cmp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// Granted returns the routes that a grant lists.
func Granted(g *cluster.Grant) []cluster.Domain {
	granted, _ := domain.Parse(strings.Join(g.Domains, ",")) // validated when the grant was created
	return granted
}

// Held returns by stack the routes in its services, their previous specs, and its newest successful release.
// A rollback, or a move between two services, needs them back.
func Held(snap *cluster.Snapshot) map[string][]cluster.Domain {
	held, newest := map[string][]cluster.Domain{}, map[string]int{}
	for r := range snap.Releases() {
		if r.State == cluster.ReleaseSucceeded && r.Number > newest[r.Stack] {
			held[r.Stack], newest[r.Stack] = nil, r.Number
			for i := range r.Services {
				held[r.Stack] = append(held[r.Stack], domain.Claimed(&r.Services[i])...)
			}
		}
	}
	for svc := range snap.Services() {
		stack := svc.Spec.Labels[cluster.LabelStack]
		held[stack] = append(held[stack], domain.Claimed(&svc.Spec)...)
		if before := svc.PreviousSpec; before != nil && before.Labels[cluster.LabelStack] == stack {
			held[stack] = append(held[stack], domain.Claimed(before)...)
		}
	}
	return held
}

// TakesFromOtherStack reports whether a stack's route d would take requests from another stack, and the key may not
// do so. It may if its grant names the route, or if the stack holds it. Holding does not count below a granted
// wildcard, where the key can give its stack any route. owners is from [domain.Owners].
func TakesFromOtherStack(
	snap *cluster.Snapshot, owners map[cluster.Domain]*cluster.Service, g *cluster.Grant, stack string, d cluster.Domain,
) bool {
	isOwn := func(svc *cluster.Service) bool { return svc != nil && svc.Spec.Labels[cluster.LabelStack] == stack }
	covering := slices.DeleteFunc(Granted(g), func(own cluster.Domain) bool { return !domain.Covers(own, d) })
	if isOwn(owners[domain.Route(d)]) || slices.ContainsFunc(covering, d.SameRoute) {
		return false
	}
	byName, byWildcard := domain.HasName(covering, d.Name), slices.ContainsFunc(covering, isWildcard)
	isHeld := slices.ContainsFunc(Held(snap)[stack], d.SameRoute)
	if isHeld && !byWildcard {
		return false
	}
	takes := func(lost cluster.Domain) bool {
		leavesWildcard := byName && lost.Name != d.Name // the grant of an exact name includes its paths
		from := owners[lost]
		returnsWithinGrant := isHeld && from != nil && slices.Contains(g.Stacks, from.Spec.Labels[cluster.LabelStack])
		return !leavesWildcard && !returnsWithinGrant && !isOwn(from)
	}
	takesReserved := func(other cluster.Domain) bool {
		isVacant, isHeldByBoth := owners[domain.Route(other)] == nil, isHeld && other.SameRoute(d)
		return isVacant && !isHeldByBoth && domain.Overrides(d, other) && takes(other)
	}
	return slices.ContainsFunc(domain.Displaced(owners, d), takes) ||
		byWildcard && slices.ContainsFunc(reserved(snap, g, stack), takesReserved)
}

// reserved returns the routes that stacks outside a grant hold, and the exact names that are granted to other stacks.
func reserved(snap *cluster.Snapshot, g *cluster.Grant, stack string) (all []cluster.Domain) {
	for holder, routes := range Held(snap) {
		if !slices.Contains(g.Stacks, holder) {
			all = append(all, routes...)
		}
	}
	for _, other := range cmp.Or(snap.Cluster(), &cluster.Cluster{}).Grants {
		if !slices.Contains(other.Stacks, stack) {
			all = append(all, slices.DeleteFunc(Granted(&other), isWildcard)...)
		}
	}
	return all
}

func isWildcard(d cluster.Domain) bool { return domain.IsWildcard(d.Name) }
