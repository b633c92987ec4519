package takeover

import (
	"cmp"
	"slices"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// Hostname returns the default host name under which Compose has written the data of a new service, or "". It needs no
// --take-over, because a stack that is deployed again after "stack rm" still has that data.
func (f Facts) Hostname(key string, plan Plan) string {
	projects := f.Projects
	if plan.Project != nil {
		projects = []api.ComposeProject{*plan.Project}
	}
	isData := func(m api.ComposeMount) bool { return !m.ReadOnly && !isSystemPath(m) }
	var names []string
	for _, p := range projects {
		for _, c := range p.Containers {
			isPredecessor := c.Service == key && f.isNew(c) && f.isSameProject(p)
			if isPredecessor && slices.ContainsFunc(c.Mounts, isData) {
				names = append(names, cmp.Or(c.Hostname, c.ID))
			}
		}
	}
	if len(names) != 1 {
		return ""
	}
	return replicadata.Shorten(names[0])
}
