package proxy

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/base/textfile"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file compiles the reverse proxy's routing table into a lookup by host name and longest path prefix. A restricted
// route has basic auth or an IP allowlist. A host's thumbprint is the ACME account's, for HTTP-01 challenges.

// routes is a Table in the form in which requests look things up. It is never changed.
type routes struct {
	hosts    map[string]*host
	trusted  []netip.Prefix
	replaced chan struct{} // closed when there is a newer one

	downAfter time.Duration
}

// host is all that belongs to one domain name or wildcard.
type host struct {
	thumbprint  string
	chain, key  []byte // from which certificate was made
	certificate *tls.Certificate
	routes      []*route // its own, then its wildcard's; of each, the longest path is first
	restricted  bool     // one of the routes is
}

func (r Replica) serves() bool { return !r.Draining && !r.Unreachable }

// replicaFinder returns the state that belongs to a replica of a table.
type replicaFinder func(serviceID string, r Replica) *replica

// compile makes the routes of a table. It takes from old the certificates that have not changed or cannot be replaced.
func compile(t Table, old *routes, replicaOf replicaFinder) (*routes, error) {
	next := &routes{hosts: map[string]*host{}, trusted: slices.Clone(t.Trusted), replaced: make(chan struct{})}
	next.downAfter = t.DownAfter
	hostOf := func(name string) *host {
		if next.hosts[name] == nil {
			next.hosts[name] = &host{}
		}
		return next.hosts[name]
	}
	rulesOf := map[cluster.Domain]*Rules{}
	t.Rules = slices.Clone(t.Rules)
	for i := range t.Rules {
		if page := t.Rules[i].Page; page != nil {
			t.Rules[i].Page = textfile.Decode(page)
		}
		for _, d := range t.Rules[i].Domains {
			rulesOf[cluster.Domain{Name: d.Name, Path: d.Path}] = &t.Rules[i]
		}
	}
	for _, listed := range t.Routes {
		s := hostOf(listed.Name)
		r := newRoute(listed, rulesOf[cluster.Domain{Name: listed.Name, Path: listed.Path}], replicaOf)
		if was := old.hosts[listed.Name].route(listed.Path); was != nil && sameForHandover(was.listed, listed) {
			r.changed = was.changed
		}
		s.routes, s.restricted = append(s.routes, r), s.restricted || r.restricted
	}
	for i, rules := range t.Rules { // after the routes, which win if an older version has stored both
		for _, d := range rules.Redirects {
			s := hostOf(d.Name)
			s.routes = append(s.routes, &route{
				service: rules.ServiceID, rules: &t.Rules[i], headers: headersOf(&rules), redirects: true,
			})
		}
	}
	for _, s := range next.hosts {
		slices.SortStableFunc(s.routes, func(a, b *route) int { return cmp.Compare(len(b.path), len(a.path)) })
	}
	var errs []error
	for _, listed := range t.Sites {
		s := hostOf(listed.Name)
		if !domain.IsWildcard(listed.Name) { // HTTP-01 cannot validate a wildcard
			s.thumbprint = listed.Thumbprint
		}
		if len(listed.Chain) == 0 {
			continue
		}
		if was := old.hosts[listed.Name]; was != nil && was.chain != nil {
			s.chain, s.key, s.certificate = was.chain, was.key, was.certificate
		}
		if bytes.Equal(s.chain, listed.Chain) && bytes.Equal(s.key, listed.Key) {
			continue
		}
		certificate, err := tls.X509KeyPair(listed.Chain, listed.Key)
		if err != nil {
			errs = append(errs, fmt.Errorf("use the certificate of %s: %w", listed.Name, err))
			continue
		}
		s.chain, s.key, s.certificate = bytes.Clone(listed.Chain), bytes.Clone(listed.Key), &certificate
	}
	for name, s := range next.hosts {
		if wildcard := next.hosts[domain.WildcardOf(name)]; wildcard != nil {
			s.fallBackTo(wildcard)
		}
	}
	return next, errors.Join(errs...)
}

// fallBackTo gives an exact name what it lacks and its wildcard has: a certificate, and routes for other paths.
func (s *host) fallBackTo(wildcard *host) {
	s.certificate = cmp.Or(s.certificate, wildcard.certificate)
	for _, r := range wildcard.routes {
		if s.route(r.path) == nil {
			s.routes, s.restricted = append(s.routes, r), s.restricted || r.restricted
		}
	}
}

// host returns what serves a name that a client has sent, or nil.
func (rs *routes) host(name string) *host {
	if s := rs.hosts[name]; s != nil && !domain.IsWildcard(name) {
		return s
	}
	return rs.hosts[domain.WildcardOf(name)]
}

func (rs *routes) trusts(addr netip.Addr) bool {
	return slices.ContainsFunc(rs.trusted, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// route returns the route for a cleaned path, or nil. s may be nil.
func (s *host) route(cleaned string) *route {
	if s == nil {
		return nil
	}
	for _, r := range s.routes {
		if pathname.HasPrefix(cleaned, r.path) {
			return r
		}
	}
	return nil
}

// cleanPath resolves dots and double slashes. It keeps a final slash.
func cleanPath(p string) string {
	if !strings.HasPrefix(p, "/") {
		p = "/" + p
	}
	cleaned := path.Clean(p)
	if cleaned != "/" && strings.HasSuffix(p, "/") {
		return cleaned + "/"
	}
	return cleaned
}

// resolvePath is cleanPath for a URL, whose escapes stay. It reports whether the path then begins with prefix, and
// still means the same.
func resolvePath(u *url.URL, prefix string) bool {
	segments := strings.Split(upstream.RawPath(u), "/")
	for i, s := range segments {
		if dots, _ := url.PathUnescape(s); dots == "." || dots == ".." {
			segments[i] = dots
		}
	}
	routed := cleanPath(u.Path)
	u.RawPath = cleanPath(strings.Join(segments, "/"))
	u.Path, _ = url.PathUnescape(u.RawPath) // net/http has checked the escapes
	return pathname.HasPrefix(u.Path, prefix) && cleanPath(u.Path) == routed
}

// nameOf returns a request's host in the form of a table's names.
func nameOf(host string) string {
	name, _, _ := strings.Cut(host, ":") // what is left of an IPv6 address is no name either
	return strings.ToLower(strings.TrimSuffix(name, "."))
}
