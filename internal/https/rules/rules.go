// Package rules is the leader's side of the options of domains, such as basic auth, IP allowlists, compression and
// error pages. It turns a service's labels, secret and config into rules for the reverse proxies (rules.go), and
// rejects or warns about changes (admit.go, restrictions.go). It has no state.
package rules

import (
	"cmp"
	"errors"
	"fmt"
	"net/textproto"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/https/htpasswd"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/service/contentversions"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Of returns the rules of a service. If an access restriction cannot be read, the rules are Closed, so the proxy denies
// all clients, and the error says why.
func Of(snap *cluster.Snapshot, svc *cluster.Service) (protocol.DomainRules, error) {
	labels := svc.Spec.Labels
	r := protocol.DomainRules{
		ServiceID: svc.ID, Domains: domain.Of(&svc.Spec), Redirects: domain.Redirects(labels),
		Compress: settings.DomainCompress.Bool(labels), Log: settings.DomainLog.Bool(labels),
		StripPrefix: settings.DomainStripPrefix.Bool(labels), Headers: headers(labels), Repository: repository(&svc.Spec),
	}
	r.Page, _ = page(snap, labels) // visitors then get the usual line of text
	if m := svc.Spec.Mode.Replicated; r.Page != nil && m != nil && m.Replicas != nil {
		r.Stopped = *m.Replicas == 0
	}
	var errLogins, errAllow error
	r.Logins, errLogins = logins(snap, labels)
	r.Allow, errAllow = settings.DomainAllowOf(labels)
	err := cmp.Or(errLogins, errAllow)
	r.Closed = err != nil
	return r, err
}

func headers(labels map[string]string) map[string]string {
	valid, _ := settings.DomainHeadersOf(labels) // none if an older version has stored an invalid one
	canonical := map[string]string{}
	for name, value := range valid {
		canonical[textproto.CanonicalMIMEHeaderKey(name)] = value
	}
	return canonical
}

// nameOf returns the name of the secret with a service's basic auth credentials, or of the config with its error page,
// or "".
func nameOf(snap *cluster.Snapshot, k cluster.Kind, labels map[string]string) string {
	setting := settings.DomainPassword
	if k == cluster.KindConfig {
		setting = settings.DomainUnavailablePage
	}
	if name := setting.Text(labels); name != "" {
		return contentversions.NameInStack(snap, k, name, labels)
	}
	return ""
}

func logins(snap *cluster.Snapshot, labels map[string]string) (htpasswd.File, error) {
	name := nameOf(snap, cluster.KindSecret, labels)
	if name == "" {
		return nil, nil
	}
	v, ok := contentversions.Current(snap, cluster.KindSecret, name)
	if !ok {
		return nil, fmt.Errorf("there is no secret %s for --domain-password: create it with "+
			"'htpasswd -nB USER | miniswarm secret create %[1]s -'", name)
	}
	file, err := htpasswd.Parse(v.Spec.Data)
	if err != nil {
		return nil, fmt.Errorf("secret %s %w: --domain-password needs the output of 'htpasswd -nB USER'", name, err)
	}
	return file, nil
}

func page(snap *cluster.Snapshot, labels map[string]string) ([]byte, error) {
	name := nameOf(snap, cluster.KindConfig, labels)
	if name == "" {
		return nil, nil
	}
	v, ok := contentversions.Current(snap, cluster.KindConfig, name)
	if !ok {
		return nil, errors.New("there is no config " + name + " for --domain-unavailable-page: create it with " +
			"'miniswarm config create " + name + " FILE.html'")
	}
	return v.Spec.Data, nil
}

// Users returns the sorted names of the services whose rules name a secret or config.
func Users(snap *cluster.Snapshot, k cluster.Kind, name string) (users []string) {
	for svc := range snap.Services() {
		if nameOf(snap, k, svc.Spec.Labels) == name {
			users = append(users, svc.Spec.Name)
		}
	}
	slices.Sort(users)
	return users
}

// Logs returns the services that a domain or a service's name means: those with a log, and those without. host is empty
// for a service. A name without a path means all its paths, including those that its wildcard serves.
func Logs(snap *cluster.Snapshot, name string) (logged, unlogged []*cluster.Service, host string) {
	asked, _ := domain.Parse(name) // none for most names of services
	isRequested := func(d cluster.Domain) bool {
		if len(asked) != 1 {
			return false
		}
		if d.Name == domain.WildcardOf(asked[0].Name) {
			return slices.ContainsFunc(domain.Displaced(domain.Owners(snap, ""), asked[0]), d.SameRoute)
		}
		return d.Name == asked[0].Name && (asked[0].Path == "" || d.Path == asked[0].Path)
	}
	for svc := range snap.Services() {
		switch {
		case slices.ContainsFunc(domain.Claimed(&svc.Spec), isRequested):
			host = asked[0].Name
		case !strings.EqualFold(svc.Spec.Name, name) || !cluster.HasDomain(svc.Spec.Labels):
			continue
		}
		if settings.DomainLog.Bool(svc.Spec.Labels) {
			logged = append(logged, svc)
		} else {
			unlogged = append(unlogged, svc)
		}
	}
	return logged, unlogged, host
}
