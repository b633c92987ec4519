// Package restriction decides who owns the access restrictions of a domain, its basic auth and its IP allowlist, and
// whether a change would weaken one that an administrator owns. It does no I/O.
//
// Two rules keep such a restriction in force, whatever a deploy key or an automatic rollback does:
//
//   - A service with an administrator's restriction keeps its routes ([Abandoned]). Otherwise the next request could
//     serve them from an open service.
//   - A service that takes requests from one with such a restriction has that restriction too ([Weakened]).
//
// [TakesFromOtherStack] keeps both from using a wildcard to take another stack's requests. [KeepHostAddresses]
// keeps a deployment or rollback from opening a port that is bound to one address.
package restriction

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// ByAdministrator reports whether a service has the restriction with this label, and an administrator owns it. That is
// the default: a key owns only what is recorded as its own, and never credentials from outside the stack.
func ByAdministrator(snap *cluster.Snapshot, svc *cluster.Service, label string) bool {
	if svc == nil || !domain.HasRestriction(svc, label) {
		return false
	}
	if svc.GuardAuthors[label] != cluster.GuardByKey {
		return true
	}
	if label != cluster.LabelDomainPassword {
		return false
	}
	secret, exists := contentversions.Current(snap, cluster.KindSecret, Secret(snap, svc))
	return exists && secret.Stack() != svc.Spec.Labels[cluster.LabelStack]
}

// Protected reports whether a service has any restriction that an administrator owns.
func Protected(snap *cluster.Snapshot, svc *cluster.Service) bool {
	return slices.ContainsFunc(domain.Restrictions, func(label string) bool { return ByAdministrator(snap, svc, label) })
}

// Pinned returns labels with the values of the restrictions that an administrator has set on svc. A key's rollback
// needs it: after a return to a narrower allowlist, the key could not deploy the administrator's value again.
func Pinned(snap *cluster.Snapshot, svc *cluster.Service, labels map[string]string) map[string]string {
	for _, label := range domain.Restrictions {
		if ByAdministrator(snap, svc, label) {
			labels, _ = domain.KeepRestrictions(labels, map[string]string{label: svc.Spec.Labels[label]})
		}
	}
	return labels
}

// Secret returns the full name of the secret with the credentials of a service that has basic auth.
func Secret(snap *cluster.Snapshot, svc *cluster.Service) string {
	labels := svc.Spec.Labels
	return contentversions.NameInStack(snap, cluster.KindSecret, settings.DomainPassword.Text(labels), labels)
}

// Serving returns the services that now get the requests which a route would get. It looks past redirects, which
// have no restrictions, and which a key can remove.
func Serving(snap *cluster.Snapshot, d cluster.Domain) (services []*cluster.Service) {
	owners := map[cluster.Domain]*cluster.Service{}
	for svc := range snap.Services() {
		for _, route := range routes(svc) {
			owners[domain.Route(route)] = svc
		}
	}
	for _, route := range domain.Displaced(owners, d) {
		services = append(services, owners[route])
	}
	return services
}

// NewClaims is [Added] with the new redirects, which can take requests from a wildcard. old may be nil.
func NewClaims(old, next *cluster.Service) []cluster.Domain {
	claims := Added(old, next)
	for _, d := range domain.Redirects(next.Spec.Labels) {
		if old == nil || !slices.Contains(domain.Redirects(old.Spec.Labels), d) {
			claims = append(claims, d)
		}
	}
	return claims
}

// Added returns the routes of next that old does not have. Either may be nil.
func Added(old, next *cluster.Service) []cluster.Domain {
	had := routes(old)
	return slices.DeleteFunc(routes(next), func(d cluster.Domain) bool { return slices.ContainsFunc(had, d.SameRoute) })
}

func routes(svc *cluster.Service) []cluster.Domain {
	if svc == nil {
		return nil
	}
	return domain.Of(&svc.Spec)
}

// Abandoned returns the routes with an administrator's restriction that a change gives up. next is nil for a removal.
func Abandoned(snap *cluster.Snapshot, old, next *cluster.Service) []cluster.Domain {
	if !Protected(snap, old) {
		return nil
	}
	return Added(next, old)
}

// Weakened returns the label of an administrator's restriction on from that would not hold if to got its requests,
// or "". from may be nil.
func Weakened(snap *cluster.Snapshot, from, to *cluster.Service) string {
	for _, label := range domain.Restrictions {
		if !ByAdministrator(snap, from, label) {
			continue
		}
		if !ByAdministrator(snap, to, label) || admitsOthers(&to.Spec, &from.Spec, label) {
			return label
		}
		// In another stack, the same value can name another secret.
		if label == cluster.LabelDomainPassword && Secret(snap, from) != Secret(snap, to) {
			return label
		}
	}
	return ""
}

// Same reports whether a restriction admits the same visitors in two specs of a stack. The order and the notation of
// an allowlist do not matter.
func Same(a, b *swarm.ServiceSpec, label string) bool {
	return !admitsOthers(a, b, label) && !admitsOthers(b, a, label)
}

// admitsOthers reports whether a restriction of spec may admit a visitor whom that of reference excludes.
func admitsOthers(spec, reference *swarm.ServiceSpec, label string) bool {
	_, stricter := settings.RestrictionsAfterRollback(spec.Labels, reference.Labels)
	return slices.Contains(stricter, label)
}
