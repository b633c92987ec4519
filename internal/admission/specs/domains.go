package specs

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file validates a service's domains, and writes the warnings and dry-run notes about them. The reverse proxy
// needs ports 80 and 443 on every node, so no service may publish those while any has a domain. A domain's rules are
// its options, such as redirects; its restrictions are basic auth and the IP allowlist.

// CheckDomains refuses domains that cannot work, and published ports that the domains of the cluster need. spec is
// resolved. current is the service that is updated, or nil.
func CheckDomains(snap *cluster.Snapshot, spec swarm.ServiceSpec, current *cluster.Service) error {
	old := cmp.Or(current, &cluster.Service{})
	domains := domain.Of(&spec)
	changed := !slices.Equal(domain.Claimed(&spec), domain.Claimed(&old.Spec))
	if changed || !reflect.DeepEqual(spec.EndpointSpec, old.Spec.EndpointSpec) {
		if err := checkProxyPorts(snap, spec, old.ID); err != nil {
			return err
		}
	}
	if len(domains) == 0 {
		return nil
	}
	if err := cmp.Or(checkServable(snap, spec), checkRules(snap, spec, old.Spec.Labels)); err != nil || !changed {
		return err
	}
	owners := domain.Owners(snap, old.ID)
	for _, d := range domain.Claimed(&spec) {
		if route := domain.Route(d); owners[route] != nil {
			other := owners[route].Spec.Name
			return withOtherStackAdvice(apierror.DomainInUse.Mark(
				httpapi.InvalidArgumentf("the domain %s belongs to service %s", route, other),
				domain.Argument(route.String()), other,
			), spec, owners[route])
		}
	}
	return cmp.Or(checkRunningImage(snap, spec, old), checkReplacedPort(snap, domains, old))
}

// CheckRestrictions refuses a restriction that is newly misspelt, misplaced or empty. current is nil for a new service.
// It is not part of [Validate], because such a label in an earlier release must not hold up a rollback.
func CheckRestrictions(spec swarm.ServiceSpec, current *cluster.Service) error {
	if err := rules.CheckLabels(spec, cmp.Or(current, &cluster.Service{}).Spec); err != nil {
		return httpapi.InvalidArgumentf("%v", err)
	}
	return nil
}

// checkRules refuses a change of domains or rules that would cause a redirect loop.
func checkRules(snap *cluster.Snapshot, spec swarm.ServiceSpec, old map[string]string) error {
	differs := func(label string) bool { return spec.Labels[label] != old[label] }
	if !cluster.HasDomainRules(spec.Labels) ||
		!differs(cluster.LabelDomain) && !slices.ContainsFunc(cluster.DomainRuleLabels(), differs) {
		return nil
	}
	redirects, _ := domain.ParseRedirects(spec.Labels[cluster.LabelDomainRedirect]) // the setting's check reports it
	if len(redirects) > 0 && domain.RedirectTarget(domain.Of(&spec)).Name == "" {
		return httpapi.InvalidArgumentf("%s cannot be redirected to a wildcard: add an exact name to --domain", redirects[0])
	}
	for _, d := range redirects {
		if domain.HasName(domain.Of(&spec), d.Name) {
			return httpapi.InvalidArgumentf("%s is a domain of the service and cannot be redirected too: "+
				"leave it out of --domain or of --domain-redirect", d.Name)
		}
	}
	return nil
}

// checkReplacedPort refuses a domain without a port in place of port 80 or 443, unless the replicas are known to have
// one for it. The published port closes at once, so the site would be down when a node rejects the first new replica.
func checkReplacedPort(snap *cluster.Snapshot, domains []cluster.Domain, old *cluster.Service) error {
	ports := heldPorts(old)
	at := slices.IndexFunc(ports, domain.OnProxyPort)
	i := slices.IndexFunc(domains, func(d cluster.Domain) bool { return d.Port == 0 })
	if at < 0 || i < 0 {
		return nil
	}
	for t := range snap.TasksOfService(old.ID) {
		if t.Running() && len(protocol.ExposedPortsOf(t)) != 1 {
			return apierror.DomainUnservable.Mark(httpapi.InvalidArgumentf("port %d would close, and the domain %s "+
				"names no port and may find none in the image: write it as %[2]s:%d", ports[at].PublishedPort, domains[i],
				ports[at].TargetPort))
		}
	}
	return nil
}

// howToReplace continues a message if a service has the port already. It may be nil.
func howToReplace(svc *cluster.Service) string {
	if svc == nil || !slices.ContainsFunc(heldPorts(svc), domain.OnProxyPort) {
		return ""
	}
	return "; --publish-rm takes the port of the containers, as in '" + replacing(heldPorts(svc)) + "'"
}

// replacing returns the flags of "service update" that give a service a domain in place of ports 80 and 443. It has
// at least one of them.
func replacing(ports []swarm.PortConfig) (flags string) {
	ports = slices.DeleteFunc(slices.Clone(ports), func(p swarm.PortConfig) bool { return !domain.OnProxyPort(p) })
	slices.SortFunc(ports, func(a, b swarm.PortConfig) int { return cmp.Compare(a.PublishedPort, b.PublishedPort) })
	for _, p := range slices.Compact(ports) {
		remove := fmt.Sprint(p.TargetPort)
		if !onMesh(p) {
			remove = "target=" + remove + ",mode=host"
		}
		flags += "--publish-rm " + remove + " "
	}
	return fmt.Sprintf("%s--domain NAME:%d", flags, ports[0].TargetPort)
}

// checkProxyPorts refuses a service after which the cluster would have a domain, and port 80 or 443 published.
func checkProxyPorts(snap *cluster.Snapshot, spec swarm.ServiceSpec, id string) error {
	own := cmp.Or(spec.EndpointSpec, &swarm.EndpointSpec{}).Ports
	at, hasDomain := slices.IndexFunc(own, domain.OnProxyPort), cluster.HasDomain(spec.Labels)
	switch {
	case at >= 0 && hasDomain:
		return apierror.PortOfDomains.Mark(httpapi.InvalidArgumentf(
			"port %d cannot be published beside a domain: the proxy needs 80 and 443%s", own[at].PublishedPort,
			howToReplace(snap.Service(id))))
	case at < 0 && !hasDomain:
		return nil
	}
	for other := range snap.Services() {
		if other.ID == id {
			continue
		}
		if at >= 0 && cluster.HasDomain(other.Spec.Labels) {
			return apierror.PortOfDomains.Mark(httpapi.InvalidArgumentf("port %d cannot be published beside a domain: "+
				"the proxy needs 80 and 443 for service %s", own[at].PublishedPort, other.Spec.Name))
		}
		if held := heldPorts(other); hasDomain && slices.ContainsFunc(held, domain.OnProxyPort) {
			p := held[slices.IndexFunc(held, domain.OnProxyPort)]
			return apierror.ProxyPortPublished.Mark(httpapi.InvalidArgumentf(
				"a domain needs ports 80 and 443 of every node, but service %s publishes %d", other.Spec.Name,
				p.PublishedPort), other.Spec.Name, replacing(held))
		}
	}
	return nil
}

// checkServable refuses a service that the proxy cannot send requests to.
func checkServable(snap *cluster.Snapshot, spec swarm.ServiceSpec) error {
	if jobs.Is(spec.Mode) {
		return apierror.DomainUnservable.Mark(httpapi.InvalidArgumentf(
			"a job cannot have a domain, because its tasks exit: use the mode replicated or global"))
	}
	for _, a := range spec.TaskTemplate.Networks {
		// Resolve creates a predefined network together with its first service.
		if n := snap.Network(a.Target); n == nil || n.Spec.Labels[LabelPredefined] == "true" {
			return apierror.DomainUnservable.Mark(httpapi.InvalidArgumentf("a service on the network host, bridge " +
				"or none cannot have a domain, because the proxy cannot reach it there: leave that network out"))
		}
	}
	if !hasIngress(snap) {
		return apierror.NoIngress.Mark(
			httpapi.FailedPreconditionf("service needs ingress network, but no ingress network is present"))
	}
	return nil
}

// checkRunningImage refuses a domain without a port if replicas that will stay have none for it. New replicas are
// checked by their nodes, which alone know the image.
func checkRunningImage(snap *cluster.Snapshot, spec swarm.ServiceSpec, old *cluster.Service) error {
	domains, next := domain.Of(&spec), &cluster.Service{}
	next.Spec = spec
	if old.ID == "" || domain.CheckPorts(domains, nil) == nil {
		return nil
	}
	for t := range snap.TasksOfService(old.ID) {
		if t.Status.State != swarm.TaskStateRunning || !t.Wanted() {
			continue
		}
		err := domain.CheckPorts(domains, protocol.ExposedPortsOf(t))
		if replaced, _ := t.Differs(next); replaced || err == nil {
			continue
		}
		return apierror.DomainUnservable.Mark(httpapi.InvalidArgumentf("%v", err))
	}
	return nil
}

// OpensProxyPorts reports whether a service with these labels would be the first with a domain, and ports 80 and 443
// should be free by now. They need not be while the replicas of a service that gives them up still run.
func OpensProxyPorts(snap *cluster.Snapshot, labels map[string]string) bool {
	if !cluster.HasDomain(labels) || len(domain.Owners(snap, "")) > 0 {
		return false
	}
	for s := range snap.Services() {
		if slices.ContainsFunc(s.Endpoint.Ports, domain.OnProxyPort) {
			return false
		}
	}
	for t := range snap.Tasks() {
		if t.Endpoint != nil && !cluster.Terminal(t.Status.State) &&
			slices.ContainsFunc(t.Endpoint.Ports, domain.OnProxyPort) {
			return false
		}
	}
	return true
}

// newDomains returns the names and paths that a service gains, also redirected ones. old is nil for a new service.
func newDomains(spec swarm.ServiceSpec, old *cluster.Service) []cluster.Domain {
	was := domain.Claimed(&cmp.Or(old, &cluster.Service{}).Spec)
	isOld := func(d cluster.Domain) bool { return slices.ContainsFunc(was, d.SameRoute) }
	return slices.DeleteFunc(domain.Claimed(&spec), isOld)
}

func lacksDNSProvider(snap *cluster.Snapshot, name string) bool {
	labels := cmp.Or(snap.Cluster(), &cluster.Cluster{}).Spec.Labels
	return domain.IsWildcard(name) && settings.ACMEDNS.Text(labels) == ""
}

// issuerOf says where the certificate of a name comes from. It returns "" if the name gets none.
func issuerOf(snap *cluster.Snapshot, spec swarm.ServiceSpec, name string) (issuer string) {
	labels := cmp.Or(snap.Cluster(), &cluster.Cluster{}).Spec.Labels
	if domain.Private(name) {
		issuer = "the cluster's own CA ('miniswarm domain ca' prints its root)"
	} else if settings.ACMEEmail.Text(labels) != "" && !lacksDNSProvider(snap, name) {
		issuer = settings.ACMEDirectory.Text(labels)
	}
	switch secrets := settings.DomainCertificate.Text(spec.Labels); {
	case secrets == "":
		return issuer
	case issuer == "":
		return "the secret " + secrets
	default:
		return "the secret " + secrets + " if that has the name, otherwise from " + issuer
	}
}

// DomainWarnings says what a user does not expect of the domains that a service gains or loses, and of their rules. old
// is nil for a new service.
func DomainWarnings(snap *cluster.Snapshot, spec swarm.ServiceSpec, old *cluster.Service) (warnings []string) {
	warnings = rules.Warnings(snap, spec, cmp.Or(old, &cluster.Service{}).Spec.Labels)
	if old != nil && cluster.HasDomain(old.Spec.Labels) && staysConnected(snap, spec, old.ID) {
		return append(warnings, "the replicas of service "+spec.Name+" keep the connection to the outside that their "+
			"domain needed, until they are replaced: run 'miniswarm service update --force "+spec.Name+"'")
	}
	added := newDomains(spec, old)
	if len(added) == 0 {
		return warnings
	}
	var without []string
	for _, d := range added {
		switch {
		case issuerOf(snap, spec, d.Name) != "" || slices.Contains(without, d.Name):
		case domain.Unofficial(d.Name):
			warnings = append(warnings,
				"no public CA issues certificates for a name like "+d.Name+", so HTTPS does not work for "+d.URL()+
					": use a name that ends in .internal, or provide a certificate with --domain-certificate")
		case lacksDNSProvider(snap, d.Name):
			warnings = append(warnings, "a wildcard needs the DNS challenge, so HTTPS does not work yet for "+d.URL()+
				": run 'miniswarm update --acme-email ADDRESS --acme-dns PROVIDER:SECRET'")
		default:
			without = append(without, d.Name)
		}
	}
	if len(without) > 0 {
		warnings = append(warnings, "no certificate is ordered for "+simulate.List(without)+
			", so HTTPS does not work yet: run 'miniswarm update --acme-email ADDRESS'")
	}
	if onlyInternal(snap, spec) {
		warnings = append(warnings, "all networks of service "+spec.Name+" are internal, but a domain connects it to "+
			"the outside, in both directions; to keep it inside, remove its domains")
	}
	return warnings
}

// onlyInternal reports whether a service has networks, and all of them are internal.
func onlyInternal(snap *cluster.Snapshot, spec swarm.ServiceSpec) bool {
	nets := spec.TaskTemplate.Networks
	return len(nets) > 0 && !slices.ContainsFunc(nets, func(a swarm.NetworkAttachmentConfig) bool {
		n := snap.Network(a.Target)
		return n == nil || !n.Spec.Internal
	})
}

// staysConnected reports whether a spec asks for no connection to the outside, but keeps replicas that have one.
func staysConnected(snap *cluster.Snapshot, spec swarm.ServiceSpec, id string) bool {
	ports := cmp.Or(spec.EndpointSpec, &swarm.EndpointSpec{}).Ports
	if cluster.HasDomain(spec.Labels) || slices.ContainsFunc(ports, onMesh) || !onlyInternal(snap, spec) {
		return false
	}
	next := &cluster.Service{}
	next.Spec = spec
	for t := range snap.TasksOfService(id) {
		if replaced, _ := t.Differs(next); t.Wanted() && t.NeedsIngress() && !replaced {
			return true
		}
	}
	return false
}

func leadsTo(d cluster.Domain) string {
	if d.Port == 0 {
		return domain.Address(d) + " routes to the only port that the image exposes"
	}
	return fmt.Sprintf("%s routes to port %d", domain.Address(d), d.Port)
}

// DomainNotes says, for a dry run, what the change of a service's domains does. old is nil for a new service.
func DomainNotes(snap *cluster.Snapshot, spec swarm.ServiceSpec, old *cluster.Service) (notes []string) {
	added, now := newDomains(spec, old), domain.Claimed(&spec)
	for _, d := range added {
		note := leadsTo(d)
		if slices.Contains(domain.Redirects(spec.Labels), d) {
			note = domain.Address(d) + " is redirected to " + domain.Address(domain.RedirectTarget(now))
		}
		if issuer := issuerOf(snap, spec, d.Name); issuer != "" {
			note += ", with a certificate from " + issuer
		}
		notes = append(notes, note)
	}
	if len(added) > 0 && len(domain.Owners(snap, "")) == 0 {
		notes = append(notes, "every node opens ports 80 and 443 for the reverse proxy")
	}
	if old != nil {
		for _, d := range domain.Claimed(&old.Spec) {
			if i := slices.IndexFunc(now, d.SameRoute); i < 0 {
				notes = append(notes, domain.Address(d)+" no longer routes to this service")
			} else if now[i] != d && domain.HasName(domain.Of(&spec), d.Name) {
				notes = append(notes, leadsTo(now[i])+" from now on; requests fail unless the replicas listen there")
			}
		}
	}
	return append(notes, DomainWarnings(snap, spec, old)...)
}
