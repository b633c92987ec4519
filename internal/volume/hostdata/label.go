package hostdata

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
)

// None is the value of [cluster.LabelHostData] with which an update removes all entries. It is not stored.
const None = "[]"

// WithList returns a service's labels with a list of host data. Of nested paths it keeps the outermost, and of equal
// ones the first.
func WithList(labels map[string]string, list []cluster.HostData) map[string]string {
	if _, has := labels[cluster.LabelHostData]; !has && len(list) == 0 {
		return labels
	}
	var outermost []cluster.HostData
	byPath := func(a, b cluster.HostData) int { return cmp.Compare(a.Path, b.Path) }
	for _, h := range slices.SortedStableFunc(slices.Values(list), byPath) {
		if !slices.ContainsFunc(outermost, func(o cluster.HostData) bool { return pathname.Within(h.Path, o.Path) }) {
			outermost = append(outermost, h)
		}
	}
	next := map[string]string{}
	maps.Copy(next, labels)
	delete(next, cluster.LabelHostData)
	if len(outermost) > 0 {
		text, _ := json.Marshal(outermost) // strings and booleans always have a JSON form
		next[cluster.LabelHostData] = string(text)
	}
	return next
}

// AfterUpdate returns the labels for a service's next spec. A client that does not know the list leaves it as it is.
func AfterUpdate(next *swarm.ServiceSpec, present map[string]string) map[string]string {
	if next.Labels[cluster.LabelHostData] == "" {
		return Inherit(next, present)
	}
	return WithList(next.Labels, Of(next))
}

// Inherit returns a spec's labels with those entries of other labels that it mounts. A spec from before a path was
// listed would otherwise take it out of backups, and could run on an outdated copy.
func Inherit(spec *swarm.ServiceSpec, from map[string]string) map[string]string {
	return WithList(spec.Labels, append(Mounted(from, &spec.TaskTemplate), Of(spec)...))
}
