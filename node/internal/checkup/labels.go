package checkup

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Labels finds labels that look like settings and have no effect. It returns no finding if there are none.
func Labels(snap *cluster.Snapshot) []problems.Finding {
	var found []problems.Finding
	check := func(owner string, scope settings.Scope, labels map[string]string) {
		for _, warning := range settings.Warnings(scope, labels) {
			found = append(found, problems.Warn("labels", "Correct or remove the label.", "%s: %s", owner, warning))
		}
	}
	if c := snap.Cluster(); c != nil {
		check("settings", settings.Cluster, c.Spec.Labels)
	}
	for n := range snap.Nodes() {
		check(n.Description.Hostname, settings.Node, n.Spec.Labels)
	}
	for s := range snap.Services() {
		check(s.Spec.Name, settings.Service, s.Spec.Labels)
		if c := s.Spec.TaskTemplate.ContainerSpec; c != nil {
			check(s.Spec.Name, settings.Container, c.Labels)
		}
	}
	return slices.Clip(found[:min(len(found), maxServices)])
}
