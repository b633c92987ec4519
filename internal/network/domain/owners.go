package domain

import (
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
)

// A host name and path can belong to only one service. This file finds that owner, and removes domains from labels.

// Owners returns the service of each name and path, without the service with the id except. The keys have no port.
func Owners(snap *cluster.Snapshot, except string) map[cluster.Domain]*cluster.Service {
	owners := map[cluster.Domain]*cluster.Service{}
	for s := range snap.Services() {
		for _, d := range Claimed(&s.Spec) {
			if s.ID != except {
				owners[Route(d)] = s
			}
		}
	}
	return owners
}

// Route returns a domain without its port: what only one service can have.
func Route(d cluster.Domain) cluster.Domain { return cluster.Domain{Name: d.Name, Path: d.Path} }

// Without returns the labels of a service without the domains and redirected names for which drop is true. It does not
// modify labels.
func Without(labels map[string]string, drop func(cluster.Domain) bool) map[string]string {
	labels = without(labels, cluster.LabelDomainRedirect, Redirects(labels), drop)
	return without(labels, cluster.LabelDomain, InLabels(labels), drop)
}

func without(
	labels map[string]string, label string, domains []cluster.Domain, drop func(cluster.Domain) bool,
) map[string]string {
	if !slices.ContainsFunc(domains, drop) {
		return labels
	}
	labels = maps.Clone(labels)
	if labels[label] = Format(slices.DeleteFunc(domains, drop)); labels[label] == "" {
		delete(labels, label)
	}
	return labels
}

// URLs returns the addresses that clients open.
func URLs(domains []cluster.Domain) (urls []string) {
	for _, d := range domains {
		urls = append(urls, d.URL())
	}
	return urls
}
