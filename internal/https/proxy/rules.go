package proxy

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/https/htpasswd"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file applies a domain's rules to a request: redirects, the IP allowlist, basic auth, compression and the
// error page for maintenance mode.

// deliverByRules is delivery.run for a route that has rules.
func (d *delivery) deliverByRules(route *route, options upstream.Options) {
	switch {
	case route.redirects:
		d.redirectToDomain(route.rules)
	case !d.admit(route.rules): // before the body is read
	case route.rules.Compress:
		w := newCompressor(d.w, d.r, &d.proxy.budget)
		d.w = w
		d.run(options)
		w.finish(options.IdleTimeout) // not after a panic: a part must not look like the whole
	default:
		d.run(options)
	}
}

// admit enforces the access restrictions: the IP allowlist and basic auth. It reports whether the client may pass, and
// otherwise writes the error response. rules may be nil.
func (d *delivery) admit(rules *Rules) bool {
	if rules == nil || rules == d.admitted {
		return true
	}
	client := d.client.WithZone("")
	switch {
	case rules.Closed:
		upstream.Refuse(d.w, d.r, http.StatusServiceUnavailable,
			"this domain is closed because its rules cannot be read; 'miniswarm domain ls' shows why")
	case rules.Allow != nil && !slices.ContainsFunc(rules.Allow, func(p netip.Prefix) bool { return p.Contains(client) }):
		upstream.Refuse(d.w, d.r, http.StatusForbidden,
			"access to this domain is denied for your IP address, "+client.String())
	case rules.Logins == nil || d.checkBasicAuth(rules.Logins):
		d.admitted = rules
	}
	return d.admitted == rules
}

// checkBasicAuth checks the request's password, and keeps it from the replica.
func (d *delivery) checkBasicAuth(logins htpasswd.File) bool {
	user, password, given := d.user, d.password, true
	if user == "" {
		user, password, given = d.r.BasicAuth()
	}
	err := htpasswd.ErrWrong
	if given {
		err = d.proxy.passwords.Check(d.r.Context(), logins, d.client, user, password)
	}
	switch {
	case err == nil:
		d.user, d.password = user, password
		delete(d.r.Header, "Authorization")
	case errors.Is(err, htpasswd.ErrBusy):
		d.w.Header().Set("Retry-After", "10")
		upstream.Refuse(d.w, d.r, http.StatusTooManyRequests, "too many login attempts; try again in a moment")
	default:
		d.w.Header().Set("WWW-Authenticate", `Basic realm="`+d.name+`", charset="UTF-8"`)
		upstream.Refuse(d.w, d.r, http.StatusUnauthorized, "this domain requires a user name and password")
	}
	return err == nil
}

// redirectToDomain sends the client to the service's first domain. A path outside of that domain's goes below it.
func (d *delivery) redirectToDomain(rules *Rules) {
	site := domain.RedirectTarget(rules.Domains)
	to, target := site, targetURI(d.r)
	if pathname.HasPrefix(d.path, to.Path) {
		to.Path = ""
	}
	d.w.Header().Set("Location", to.URL()+target)
	upstream.Refuse(d.w, d.r, http.StatusPermanentRedirect, "this site is at "+site.URL())
}

// targetURI returns the path and the query of a request. It begins with a slash, so it can follow a host.
func targetURI(r *http.Request) string {
	return "/" + strings.TrimPrefix(upstream.ValidURL(r.URL).RequestURI(), "/")
}

// unavailable responds with 503, and with the service's error page if it has one. rules may be nil.
func (d *delivery) unavailable(rules *Rules) {
	h := d.w.Header()
	h.Set("Retry-After", "1")
	if rules == nil || rules.Page == nil {
		upstream.Refuse(d.w, d.r, http.StatusServiceUnavailable, "the service has no available replica")
		return
	}
	page := rules.Page
	h.Set("Content-Type", typeOfPage(page))
	h.Set("Content-Length", strconv.Itoa(len(page)))
	h.Set("Cache-Control", "no-store")
	upstream.SkipBody(d.w, d.r)
	d.w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = d.w.Write(page) // the client may have gone
}

func typeOfPage(page []byte) string {
	switch markup := bytes.HasPrefix(bytes.TrimSpace(page), []byte("<")); {
	case markup && utf8.Valid(page):
		return "text/html; charset=utf-8"
	case markup: // the page names its own encoding
		return "text/html"
	case json.Valid(page):
		return "application/json"
	}
	return http.DetectContentType(page)
}

// prefersPage reports whether the page replaces a replica's response: a 503 for a browser that is not a page itself.
func (d *delivery) prefersPage(req *upstream.Request) bool {
	if d.admitted == nil || d.admitted.Page == nil {
		return false
	}
	status, h := req.Head()
	return status == http.StatusServiceUnavailable && strings.Contains(d.r.Header.Get("Accept"), "text/html") &&
		!strings.Contains(h.Get("Content-Type"), "html")
}
