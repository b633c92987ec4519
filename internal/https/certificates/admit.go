package certificates

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
)

// This file validates the secrets with custom certificates when a service or a secret changes.

// Users returns the sorted names of the services that take certificates from a secret.
func Users(snap *cluster.Snapshot, secret string) (users []string) {
	for svc := range snap.Services() {
		if slices.Contains(secretNames(snap, svc.Spec.Labels), secret) {
			users = append(users, svc.Spec.Name)
		}
	}
	slices.Sort(users)
	return users
}

// CheckService refuses a spec that newly names a secret which does not exist or holds no certificate with its key. The
// warnings name the domains for which its secrets are of no use. old has the labels before, nil for a new service.
func CheckService(
	snap *cluster.Snapshot, spec *swarm.ServiceSpec, old map[string]string, now time.Time,
) (warnings []string, err error) {
	if dns := settingsOf(snap).dns; dns.isSet() && mounts(spec, dns.secret) {
		return nil, fmt.Errorf("secret %s is in use by --acme-dns, and stays on the managers: "+
			"create a separate secret for the service", dns.secret)
	}
	cache, secrets, before := secretCache{}, secretNames(snap, spec.Labels), secretNames(snap, old)
	for _, name := range secrets {
		switch v, ok := contentversions.Current(snap, cluster.KindSecret, name); {
		case slices.Contains(before, name):
		case !ok:
			return nil, fmt.Errorf("there is no secret %s for --domain-certificate: create it with %s", name,
				secretCommand("create", name))
		case cache.read(v).err != nil:
			return nil, fmt.Errorf("secret %s %w: run %s", name, cache.read(v).err, anotherSecret)
		}
	}
	return append(cache.warnings(snap, spec, now), failedOrders(snap, spec)...), nil
}

// failedOrders warns about the names whose first certificate could not be ordered. Release checks do not notice that,
// because they connect to the replicas.
func failedOrders(snap *cluster.Snapshot, spec *swarm.ServiceSpec) (warnings []string) {
	for _, d := range domain.Claimed(spec) {
		if c := snap.Certificate(d.Name); c != nil && len(c.Chain) == 0 && c.Ordering.Failure.Code != "" {
			warnings = append(warnings, d.Name+" has no certificate yet, because its order failed: "+
				"'miniswarm domain ls' shows why")
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// CheckContent is [CheckService] for the next version of a secret.
func CheckContent(snap *cluster.Snapshot, next contentversions.Version, now time.Time) (warnings []string, err error) {
	if IsDNSSecret(snap, next.Spec.Name) {
		return nil, checkCredentials(settingsOf(snap).dns.name, next)
	}
	users := Users(snap, next.Spec.Name)
	current, ok := contentversions.Current(snap, cluster.KindSecret, next.Spec.Name)
	if len(users) == 0 || !ok {
		return nil, nil
	}
	b, err := parseBundle(next.Spec.Data)
	if err != nil {
		return nil, fmt.Errorf("service %s takes its certificate from secret %s, but the new content %w: "+
			"put the chain and the key in one file", users[0], next.Spec.Name, err)
	}
	cache := secretCache{current.ID: {bundle: b}}
	for _, name := range users {
		warnings = append(warnings, cache.warnings(snap, &snap.ServiceNamed(name).Spec, now)...)
	}
	return warnings, nil
}

func (c secretCache) warnings(snap *cluster.Snapshot, spec *swarm.ServiceSpec, now time.Time) (warnings []string) {
	secrets, domains := secretNames(snap, spec.Labels), domain.Claimed(spec)
	inUse := slices.ContainsFunc(domains, func(d cluster.Domain) bool {
		own, _ := c.choose(snap, secrets, d.Name, now)
		return own.bundle != nil
	})
	for _, d := range domains {
		_, p := c.choose(snap, secrets, d.Name, now)
		had := cmp.Or(snap.Certificate(d.Name), &cluster.Certificate{}).Source == cluster.SourceSecret
		if p.Code == codeNotCovered && domain.Private(d.Name) && inUse && !had {
			continue // the secrets are meant for the service's other names
		}
		text := p.Says + cmp.Or(insteadOf(p, d.Name, settingsOf(snap)), ", so it is not used")
		if p.Code != "" && !slices.Contains(warnings, text) {
			warnings = append(warnings, text)
		}
	}
	return warnings
}

// insteadOf says where the certificate of a name comes from that no secret covers.
func insteadOf(p problem, name string, s acmeSettings) string {
	switch {
	case p.Code != codeNotCovered:
		return ""
	case domain.Private(name):
		return "; the cluster's CA signs one instead"
	case s.email != "" && !s.lacksProviderFor(name):
		return "; one is ordered instead"
	}
	return ""
}
