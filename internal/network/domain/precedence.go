package domain

import (
	"maps"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file predicts the proxy's choice between routes: an exact name before its wildcard, and then the longest path.

// Covers reports whether parent matches every request that d matches.
func Covers(parent, d cluster.Domain) bool {
	return Matches(parent.Name, d.Name) && strings.HasPrefix(d.Path+"/", parent.Path+"/")
}

// Overrides reports whether both routes match some requests, and d gets them. A route also overrides itself.
func Overrides(d, other cluster.Domain) bool {
	isItsWildcard := other.Name != d.Name && Matches(other.Name, d.Name)
	return Covers(other, d) || isItsWildcard && strings.HasPrefix(other.Path, d.Path+"/")
}

// Displaced returns the sorted routes of owners that lose requests if a service adds d. There can be several, because
// an exact name also overrides the longer paths of its wildcard.
func Displaced(owners map[cluster.Domain]*cluster.Service, d cluster.Domain) (routes []cluster.Domain) {
	all := slices.Collect(maps.Keys(owners))
	for _, route := range all {
		contested := cluster.Domain{Name: d.Name, Path: max(d.Path, route.Path)} // the longer one, if they overlap
		winsAlready := func(other cluster.Domain) bool {
			return other != route && Covers(other, contested) && Overrides(other, route)
		}
		if Overrides(d, route) && !slices.ContainsFunc(all, winsAlready) {
			routes = append(routes, route)
		}
	}
	slices.SortFunc(routes, func(a, b cluster.Domain) int { return strings.Compare(a.String(), b.String()) })
	return routes
}
