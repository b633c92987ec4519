package dispatcher

import (
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// withHostname returns the task to send to its node, with its replica's host name in the spec, where nodes of every
// version find it. The stored spec must stay equal to the service's, or the task would count as outdated.
func withHostname(t *cluster.Task) *cluster.Task {
	name := replicadata.Hostname(t)
	if name == "" {
		return t
	}
	out := *t
	out.Spec.ContainerSpec = new(*t.Spec.ContainerSpec)
	out.Spec.ContainerSpec.Hostname = name
	return &out
}
