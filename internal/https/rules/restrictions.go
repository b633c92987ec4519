package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/xrash/smetrics"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file keeps a domain from losing an access restriction (basic auth or an IP allowlist) unnoticed. It rejects
// misspelled or empty labels, and writes the warnings about rollbacks, moved routes and unprotected paths.

// CheckLabels rejects a label that looks like a domain rule but has no effect, unless the stored spec, old, has it.
func CheckLabels(spec, old swarm.ServiceSpec) error {
	known := append(cluster.DomainRuleLabels(), settings.DomainCertificate.Label, settings.DomainHeader.Label)
	for _, label := range newLabels(spec.Labels, old.Labels) {
		switch {
		case slices.Contains(domain.Restrictions, label) && strings.TrimSpace(spec.Labels[label]) == "":
			return fmt.Errorf("the label %s is empty, so it would not restrict access: "+
				"set the variable that gives it its value, or leave the label out", label)
		case looksLikeRule(label) && !slices.Contains(known, settings.TableLabel(label)):
			return fmt.Errorf("the label %q is not a domain rule: write one of %s", label, strings.Join(known, ", "))
		}
	}
	for _, label := range newLabels(ofContainers(spec), ofContainers(old)) {
		isEmptyRestriction := spec.Labels[label] == "" && slices.Contains(domain.Restrictions, label)
		isHarmless := slices.Contains(known, settings.TableLabel(label)) && !isEmptyRestriction
		if looksLikeRule(label) && !isHarmless {
			return fmt.Errorf("the label %q is on the containers, so it would have no effect: "+
				"check its spelling, and use --label, or deploy.labels in a Compose file", label)
		}
	}
	return nil
}

func ofContainers(spec swarm.ServiceSpec) map[string]string {
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		return c.Labels
	}
	return nil
}

// newLabels returns the sorted labels that old lacks, or has with another value.
func newLabels(labels, old map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(labels)), func(label string) bool {
		value, had := old[label]
		return had && value == labels[label]
	})
}

func looksLikeRule(label string) bool {
	const typos = 3
	label = strings.ToLower(label)
	if strings.HasPrefix(label, cluster.LabelDomain+".") {
		return true
	}
	return slices.ContainsFunc(domain.Restrictions, func(g string) bool {
		lacksDomain := label == strings.Replace(g, ".domain", "", 1)
		return lacksDomain || len(label) <= len(g)+typos && smetrics.WagnerFischer(label, g, 1, 1, 1) <= typos
	})
}

// Flag returns the command-line flag that sets one of [domain.Restrictions].
func Flag(label string) string {
	return "--domain-" + strings.TrimPrefix(label, cluster.LabelDomain+".")
}

// Kept returns notes for the user about the access restrictions that a service kept although a request would have
// changed them.
func Kept(service string, restrictions []string, why string) (notes []string) {
	for _, label := range restrictions {
		notes = append(notes, fmt.Sprintf("service %s keeps the access restriction %s, because %s; "+
			"an administrator can change that with 'miniswarm service update %[2]s VALUE %[1]s', and remove it with an "+
			"empty value",
			service, Flag(label), why))
	}
	return notes
}

// KeptAddresses is [Kept] for ports that keep their host addresses.
func KeptAddresses(service string, ports []swarm.PortConfig, why string) (notes []string) {
	for _, p := range ports {
		notes = append(notes, fmt.Sprintf("service %s keeps the host address %s of its port %d/%s, because %s; "+
			"change that with --publish-rm and --publish-add of 'miniswarm service update'",
			service, cluster.HostAddress(p), p.TargetPort, cluster.Transport(p), why))
	}
	return notes
}

// KeptByRollback is [Kept] and [KeptAddresses] for a rollback to an earlier spec, and also names what is [Restored].
func KeptByRollback(present, earlier swarm.ServiceSpec) []string {
	const why = "a rollback never widens access"
	_, kept := settings.RestrictionsAfterRollback(earlier.Labels, present.Labels)
	ports := restriction.KeepHostAddresses(&earlier, restriction.Ports(&present), nil, nil)
	notes := append(Kept(present.Name, kept, why), KeptAddresses(present.Name, ports, why)...)
	for _, label := range domain.Restrictions {
		if present.Labels[label] == "" && earlier.Labels[label] != "" {
			notes = append(notes, Restored(present.Name, label))
		}
	}
	return notes
}

// Restored tells the user that a rollback brings back a restriction that was removed.
func Restored(service, label string) string {
	return fmt.Sprintf("service %s gets its earlier %s back; an administrator can remove it with "+
		`'miniswarm service update %[2]s "" %[1]s'`, service, Flag(label))
}

// LastOwner returns the spec with which a service of a stack has served a route last, or nil if that is not known.
// The service is nil if only a release has the spec.
func LastOwner(snap *cluster.Snapshot, stack string, d cluster.Domain) (then *swarm.ServiceSpec, _ *cluster.Service) {
	hasIt := func(spec swarm.ServiceSpec) bool { return slices.ContainsFunc(domain.Of(&spec), d.SameRoute) }
	for svc := range snap.Services() {
		if svc.Spec.Labels[cluster.LabelStack] == stack && svc.PreviousSpec != nil && hasIt(*svc.PreviousSpec) &&
			cluster.HasRestrictedDomain(svc.PreviousSpec.Labels) {
			return svc.PreviousSpec, svc
		}
	}
	newest := 0
	for r := range snap.Releases() {
		if i := slices.IndexFunc(r.Services, hasIt); r.Stack == stack && r.Number > newest && i >= 0 {
			then, newest = &r.Services[i], r.Number
		}
	}
	return then, nil
}

// lostRestrictions says which new routes of a spec had this restriction in the service that last served them. old has
// the labels before.
func lostRestrictions(
	snap *cluster.Snapshot, spec swarm.ServiceSpec, old map[string]string, restriction *settings.Setting,
) (texts []string) {
	for _, d := range domain.Of(&spec) {
		if slices.ContainsFunc(domain.InLabels(old), d.SameRoute) {
			continue
		}
		then, _ := LastOwner(snap, spec.Labels[cluster.LabelStack], d)
		if then != nil && restriction.Text(then.Labels) != "" {
			texts = append(texts, fmt.Sprintf("%s is no longer protected by --%s, as it was at service %s: "+
				"give service %s that access restriction too, unless this is intended",
				d.URL(), restriction.Name, then.Name, spec.Name))
		}
	}
	return texts
}

// OpenPaths says which paths and names below a restricted domain belong to a service without a restriction.
func OpenPaths(snap *cluster.Snapshot) (texts []string) {
	for svc := range snap.Services() {
		if cluster.HasRestrictedDomain(svc.Spec.Labels) {
			texts = append(texts, openPathsBeside(snap, svc.Spec)...)
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

// openPathsBeside is OpenPaths for the paths in which one spec has a part.
func openPathsBeside(snap *cluster.Snapshot, spec swarm.ServiceSpec) (texts []string) {
	for other := range snap.Services() {
		texts = slices.Concat(texts, exposedByStripping(&spec, &other.Spec), exposedByStripping(&other.Spec, &spec))
		restricted, open := &spec, &other.Spec
		if !cluster.HasRestrictedDomain(restricted.Labels) {
			restricted, open = open, restricted
		}
		if other.Spec.Name == spec.Name ||
			!cluster.HasRestrictedDomain(restricted.Labels) || cluster.HasRestrictedDomain(open.Labels) {
			continue
		}
		for _, d := range domain.Of(open) {
			for _, parent := range domain.Of(restricted) {
				if domain.Overrides(d, parent) && !parent.SameRoute(d) { // the same route is being handed over
					texts = append(texts, fmt.Sprintf("%s is open to everyone, although %s is protected: "+
						"give its service --domain-password or --domain-allow too, unless it is meant to be open",
						d.URL(), parent.URL()))
				}
			}
		}
	}
	slices.Sort(texts)
	return texts
}
