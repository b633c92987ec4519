package proxy

import (
	"maps"
	"net/http"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file is the reverse proxy's entry point for each request. It answers ACME HTTP-01 challenges with the account
// key's thumbprint, redirects HTTP to HTTPS, finds the route and rejects ambiguous paths. A delivery (delivery.go) then
// sends the request to a replica.

const challengePath = "/.well-known/acme-challenge/"

// handle responds to a request itself, or hands it to a delivery.
func (p *Proxy) handle(w http.ResponseWriter, r *http.Request, from *clientConn) {
	rs, name := p.routes.Load(), nameOf(r.Host)
	if r.TLS == nil && !rs.trusts(from.addr) {
		w.Header().Set("Connection", "close") // it reaches no replica, and could stay as long as a balancer
	}
	s := rs.host(name)
	if s == nil {
		status := http.StatusNotFound
		if r.TLS != nil {
			status = http.StatusMisdirectedRequest // a browser then tries a connection of its own for the name
		}
		upstream.Refuse(w, r, status, "no service has this domain")
		return
	}
	if token, is := strings.CutPrefix(r.URL.Path, challengePath); is && s.thumbprint != "" && isToken(token) &&
		r.ContentLength == 0 {
		w.Header().Set("Content-Type", "text/plain")
		w.Header().Set("Cache-Control", "no-store")
		_, _ = w.Write([]byte(token + "." + s.thumbprint)) // the CA will ask again
		return
	}
	origin, client := rs.originOf(r, from.addr, from.addrText)
	if r.TLS == nil && origin.Proto != "https" {
		redirect(w, r, name, s)
		return
	}
	// After a switch to HTTP/2, the client could ask the replica for any path with any headers.
	if httpguts.HeaderValuesContainsToken(r.Header["Upgrade"], "h2c") {
		delete(r.Header, "Upgrade")
	}
	d := delivery{proxy: p, w: w, r: r, name: name, path: cleanPath(r.URL.Path), client: client}
	route := s.route(d.path)
	if route == nil {
		d.noRoute()
		return
	}
	d.useHeaders(route)
	if route.rules != nil && route.rules.Log {
		noting := &statusWriter{ResponseWriter: w}
		d.w = noting
		defer d.logRequest(route.service, noting, time.Now())
	}
	if s.bypassesRestriction(r.URL, route) {
		upstream.Refuse(d.w, r, http.StatusBadRequest, "this path could be read as one that is protected")
		return
	}
	// A replica that does not resolve /admin/../public would serve a path for which it has no route.
	if !pathname.HasPrefix(r.URL.Path, route.path) && !resolvePath(r.URL, route.path) {
		upstream.Refuse(d.w, r, http.StatusBadRequest, "this path is ambiguous because of its escaped slashes")
		return
	}
	cost, ok := p.budget.admit(r, from, p.limits.clientTimeout)
	if !ok {
		upstream.Refuse(d.w, r, http.StatusServiceUnavailable, "too many requests are open; try again later")
		return
	}
	defer p.budget.finish(r, from, cost)
	options := upstream.Options{Origin: origin, IdleTimeout: p.limits.clientTimeout, Hold: p.limits.hold, Cork: &from.Cork}
	if len(route.members) > 1 { // an only replica would just get the request twice
		options.LivenessDelay = p.limits.liveness(rs.downAfter)
	}
	if route.rules == nil {
		d.run(options)
	} else {
		d.deliverByRules(route, options)
	}
}

// redirect responds to a request that came without TLS. Such a request never reaches a replica.
func redirect(w http.ResponseWriter, r *http.Request, name string, s *host) {
	if route := s.route(cleanPath(r.URL.Path)); route != nil {
		maps.Copy(w.Header(), route.headers.own)
		w.Header().Del("Strict-Transport-Security") // RFC 6797, section 7.2
	}
	if s.certificate == nil {
		w.Header().Set("Retry-After", "10")
		upstream.Refuse(w, r, http.StatusServiceUnavailable,
			"this domain has no certificate yet; 'miniswarm domain ls' shows why")
		return
	}
	w.Header().Set("Location", "https://"+name+targetURI(r))
	upstream.Refuse(w, r, http.StatusPermanentRedirect, "this domain is served with HTTPS")
}

// isToken reports whether text can be the token of a challenge (RFC 8555, section 8.3).
func isToken(text string) bool {
	const base64URL = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	return text != "" && len(text) <= 256 && strings.Trim(text, base64URL) == ""
}
