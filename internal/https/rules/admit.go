package rules

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/htpasswd"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file validates a service's domain rules, such as basic auth and the error page, and warns where they do not
// apply. A domain whose basic auth or IP allowlist cannot be read is closed: it returns 503 to everyone.

// CheckService refuses labels that newly name a secret or config which is of no use. old has the labels before.
func CheckService(snap *cluster.Snapshot, labels, old map[string]string) error {
	isNew := func(k cluster.Kind) bool { return nameOf(snap, k, labels) != nameOf(snap, k, old) }
	if _, err := logins(snap, labels); err != nil && isNew(cluster.KindSecret) {
		return err
	}
	if _, err := page(snap, labels); err != nil && isNew(cluster.KindConfig) {
		return err
	}
	return nil
}

// CheckContent refuses the next version of a secret if it would close a domain.
func CheckContent(snap *cluster.Snapshot, next contentversions.Version) error {
	if users := Users(snap, cluster.KindSecret, next.Spec.Name); len(users) > 0 {
		if _, err := htpasswd.Parse(next.Spec.Data); err != nil {
			return fmt.Errorf("service %s takes its basic auth credentials from secret %s, but the new content %w: "+
				"use the output of 'htpasswd -nB USER'", users[0], next.Spec.Name, err)
		}
	}
	return nil
}

// Warnings says where the rules of a service do not hold, and which restriction it loses. old has the labels before.
func Warnings(snap *cluster.Snapshot, spec swarm.ServiceSpec, old map[string]string) (warnings []string) {
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	if !cluster.HasDomain(spec.Labels) {
		if cluster.SetsDomainRule(spec.Labels) {
			warn("service %s has no domain, so its domain rules have no effect and do not protect any port", spec.Name)
		}
		return warnings
	}
	for _, restriction := range []*settings.Setting{settings.DomainPassword, settings.DomainAllow} {
		switch _, listed := spec.Labels[restriction.Label]; {
		case restriction.Text(spec.Labels) != "":
		case restriction.Text(old) != "":
			warn("the domains of service %s are no longer protected by --%s", spec.Name, restriction.Name)
		case listed: // an older version has stored it
			warn("the label %s of service %s is empty, so it does not restrict access", restriction.Label, spec.Name)
		default:
			warnings = append(warnings, lostRestrictions(snap, spec, old, restriction)...)
		}
	}
	if cluster.HasRestrictedDomain(spec.Labels) && spec.EndpointSpec != nil {
		for _, p := range spec.EndpointSpec.Ports {
			if cluster.HostAddress(p).IsLoopback() {
				continue
			}
			warn("service %s also publishes its port %d, which its domain rules do not protect: "+
				"remove the published port, unless it is meant to be open", spec.Name, p.TargetPort)
		}
	}
	warnings = append(warnings, openPathsBeside(snap, spec)...)
	return slices.Compact(warnings)
}

// Closed says which services serve nobody because a restriction cannot be read, and why.
func Closed(snap *cluster.Snapshot) (texts []string) {
	for svc := range snap.Services() {
		if cluster.HasRestrictedDomain(svc.Spec.Labels) {
			if _, err := Of(snap, svc); err != nil {
				texts = append(texts, fmt.Sprintf("the domains of service %s return 503: %v", svc.Spec.Name, err))
			}
		}
	}
	slices.Sort(texts)
	return texts
}
