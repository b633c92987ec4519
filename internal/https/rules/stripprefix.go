package rules

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file finds routes whose prefix stripping may expose the pages that another service restricts.

// repository returns the repository of a service's image, or "" if it is unknown. The images that the cluster stores
// count as one, because a deployment builds the same source under the name of each service.
func repository(spec *swarm.ServiceSpec) string {
	ref, _ := reference.ParseAnyReference(cmp.Or(spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}).Image)
	named, ok := ref.(reference.Named)
	switch {
	case !ok:
		return ""
	case reference.Domain(named) == cluster.ImageHost:
		return cluster.ImageHost
	}
	return named.Name()
}

// StrippedBelow returns the routes of spec that lose their prefix and lie below a route of another service, parent.
func StrippedBelow(spec, parent *swarm.ServiceSpec) []cluster.Domain {
	if spec.Name == parent.Name || !settings.DomainStripPrefix.Bool(spec.Labels) {
		return nil
	}
	return slices.DeleteFunc(domain.Of(spec), func(d cluster.Domain) bool {
		isAbove := func(p cluster.Domain) bool { return domain.Overrides(d, p) && !p.SameRoute(d) }
		return d.Path == "" || !slices.ContainsFunc(domain.Of(parent), isAbove)
	})
}

// exposedByStripping says which routes of spec may serve the pages of parent to visitors whom parent excludes.
func exposedByStripping(spec, parent *swarm.ServiceSpec) (texts []string) {
	for _, d := range StrippedBelow(spec, parent) {
		_, lacking := settings.RestrictionsAfterRollback(spec.Labels, parent.Labels)
		if len(lacking) > 0 && domain.MayBeSameProgram(repository(spec), repository(parent)) {
			texts = append(texts, fmt.Sprintf("%s strips its prefix, so it exposes all protected pages of the domain "+
				"if both services run the same program: give it the same %s, or turn off --domain-strip-prefix",
				d.URL(), Flag(lacking[0])))
		}
	}
	return texts
}
