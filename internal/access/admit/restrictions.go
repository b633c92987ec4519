package admit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file keeps a deploy key from weakening the basic auth or IP allowlist that an administrator has set on a domain.

// Spec adds the access restrictions that a key's spec omits, and returns notes about them. old is nil for a new
// service. It comes before the checks that hold for everybody, and refuses what these would reject with details of
// other stacks. explicit is as in [Request].
func Spec(
	snap *cluster.Snapshot, g *cluster.Grant, requested, old *cluster.Service, explicit []string,
) ([]string, error) {
	az := &authorizer{snap: snap, grant: g}
	if f := az.owner(cmp.Or(old, requested), requested); f != nil {
		return nil, refusal(g, title(requested), f)
	}
	for _, label := range domain.Restrictions {
		if !slices.Contains(explicit, label) || old == nil {
			continue
		}
		if domain.HasRestriction(old, label) && !domain.HasRestriction(requested, label) {
			return nil, refusal(g, title(requested), &denial{"Labels[" + label + "]",
				"deploy keys cannot remove access restrictions",
				fmt.Sprintf(`ask an administrator to run 'miniswarm service update %s "" %s'`, rules.Flag(label), old.Spec.Name)})
		}
	}
	notes, f := az.inheritRestrictions(old, requested)
	if f != nil {
		return nil, refusal(g, title(requested), f)
	}
	stack, spec := StackOf(requested), &requested.Spec
	f = cmp.Or(
		az.references(stack, &swarm.ServiceSpec{Annotations: spec.Annotations}),
		az.ports(stack, spec),
		az.domains(stack, spec),
	)
	if f != nil && old != nil && maps.Equal(old.Spec.Labels, spec.Labels) && az.locked(old) != nil {
		return notes, nil // the key may leave it unchanged
	}
	return notes, refusal(g, title(requested), f)
}

// predecessor is a service whose requests another one gets, or the stored version of that service itself.
type predecessor struct {
	*cluster.Service
	// route is the URL that is taken over. It is empty for the stored version.
	route string
	// isRedirect is set if a redirect takes it over. Inheriting would then restrict the redirect's target.
	isRedirect bool
}

// predecessors returns the services whose restrictions carry over to next. old is nil for a new service.
func predecessors(snap *cluster.Snapshot, old, next *cluster.Service) (all []predecessor) {
	if old != nil {
		all = append(all, predecessor{Service: old})
	}
	for _, d := range restriction.NewClaims(old, next) {
		serves := func(svc *cluster.Service) bool { return slices.ContainsFunc(domain.Of(&svc.Spec), d.SameRoute) }
		sources := slices.DeleteFunc(restriction.Serving(snap, d), func(from *cluster.Service) bool {
			isHandover := serves(from) && serves(next)
			return !isHandover && !restriction.Protected(snap, from)
		})
		if len(sources) == 0 && serves(next) {
			sources = append(sources, lastOwner(snap, StackOf(next), d))
		}
		for _, from := range sources {
			if from != nil {
				all = append(all, predecessor{from, d.URL(), !serves(next)})
			}
		}
	}
	return all
}

// lastOwner returns the stack's service that has given up a route last, as far as that is known, or nil. A deployment
// moves a route in two requests.
func lastOwner(snap *cluster.Snapshot, stack string, d cluster.Domain) *cluster.Service {
	then, svc := rules.LastOwner(snap, stack, d)
	if then == nil || svc != nil {
		return svc
	}
	// Only a release has the service. Its restrictions were the key's, or an administrator has removed them with it.
	removed := &cluster.Service{Service: swarm.Service{Spec: *then}, GuardAuthors: cluster.GuardAuthors{}}
	for _, label := range domain.Restrictions {
		removed.GuardAuthors[label] = cluster.GuardByKey
	}
	return removed
}

// inheritRestrictions fills in what asked omits, and refuses a value that differs from an administrator's.
func (az *authorizer) inheritRestrictions(old, requested *cluster.Service) (notes []string, _ *denial) {
	spec := &requested.Spec
	for _, from := range predecessors(az.snap, old, requested) {
		if StackOf(from.Service) != StackOf(requested) {
			continue // the key may not learn these values; keepsRestrictions decides
		}
		reason := "deploy keys cannot remove it"
		if from.route != "" {
			reason = "it takes " + from.route + " from service " + from.Spec.Name
		}
		for _, label := range domain.Restrictions {
			if spec.Labels[label] == "" && !from.isRedirect {
				var kept []string
				spec.Labels, kept = domain.KeepRestrictions(spec.Labels, map[string]string{label: from.Spec.Labels[label]})
				notes = append(notes, rules.Kept(spec.Name, kept, reason)...)
			}
			if restriction.ByAdministrator(az.snap, from.Service, label) && !restriction.Same(&from.Spec, spec, label) {
				return nil, otherValue(from, label)
			}
		}
	}
	return notes, nil
}

// keepsRestrictions refuses a change that would weaken an administrator's restriction. Unlike [Spec], it sees every
// write of a key, including rollbacks. old is nil for a new service, and next for a removal.
func (az *authorizer) keepsRestrictions(old, next *cluster.Service) *denial {
	if lost := restriction.Abandoned(az.snap, old, next); len(lost) > 0 {
		return &denial{"Labels[" + cluster.LabelDomain + "]",
			"an administrator has restricted access to " + lost[0].URL() + ", and that restriction would be lost",
			"keep the service's name and domain, or ask an administrator to remove the service or to deploy this " +
				"change with the restriction in the file"}
	}
	if next == nil {
		return nil
	}
	for _, from := range predecessors(az.snap, old, next) {
		if label := restriction.Weakened(az.snap, from.Service, next); label != "" {
			return otherValue(from, label)
		}
	}
	return nil
}

// otherValue explains that a key cannot replace an administrator's restriction. The command has no value from the
// request, because an administrator may paste it into a shell.
func otherValue(from predecessor, label string) *denial {
	flag := rules.Flag(label)
	if from.route != "" {
		return &denial{"Labels[" + cluster.LabelDomain + "]",
			fmt.Sprintf("an administrator has restricted %s with %s, and this service would not have the same value",
				from.route, flag),
			"ask an administrator to make this change with 'miniswarm stack deploy' or 'miniswarm service update'"}
	}
	return &denial{"Labels[" + label + "]",
		"this access restriction belongs to an administrator, and has a different value",
		fmt.Sprintf("omit the label or use the current value, or ask an administrator to run "+
			"'miniswarm service update %s VALUE %s'", flag, from.Spec.Name)}
}

// serviceWithAdminAuth returns a service of the stack whose basic auth belongs to an administrator and has a secret
// that meets a condition, or nil.
func (az *authorizer) serviceWithAdminAuth(stack string, meets func(secret string) bool) *cluster.Service {
	for svc := range az.snap.Services() {
		if StackOf(svc) == stack && restriction.ByAdministrator(az.snap, svc, cluster.LabelDomainPassword) &&
			meets(restriction.Secret(az.snap, svc)) {
			return svc
		}
	}
	return nil
}
