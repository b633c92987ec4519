package domain

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// ParseRedirects reads a list of names, as [Parse] does.
func ParseRedirects(text string) ([]cluster.Domain, error) {
	names, err := Parse(text)
	for _, d := range names {
		if d != (cluster.Domain{Name: d.Name}) {
			return nil, fmt.Errorf("%s has a path or a port, but only a whole name can be redirected: write %s", d, d.Name)
		}
	}
	return names, err
}

// Redirects returns the names that lead to the [RedirectTarget] of a service with these labels. It returns none without
// a target, and leaves out what the API refuses.
func Redirects(labels map[string]string) []cluster.Domain {
	if labels[cluster.LabelDomainRedirect] == "" || !cluster.HasDomain(labels) {
		return nil
	}
	names, _ := ParseRedirects(labels[cluster.LabelDomainRedirect])
	own := InLabels(labels)
	if RedirectTarget(own).Name == "" {
		return nil
	}
	return slices.DeleteFunc(names, func(d cluster.Domain) bool { return HasName(own, d.Name) })
}

// RedirectTarget returns the first domain that is not a wildcard, or the zero value.
func RedirectTarget(domains []cluster.Domain) cluster.Domain {
	for _, d := range domains {
		if !IsWildcard(d.Name) {
			return d
		}
	}
	return cluster.Domain{}
}

// HasName reports whether one of the domains has a name, with any path.
func HasName(domains []cluster.Domain, name string) bool {
	return slices.ContainsFunc(domains, func(d cluster.Domain) bool { return d.Name == name })
}

// Claimed returns the domains of a service, and the names that it redirects. All of them get certificates, and no other
// service can have them.
func Claimed(spec *swarm.ServiceSpec) []cluster.Domain {
	return append(Of(spec), Redirects(spec.Labels)...)
}
