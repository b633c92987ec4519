package proxy

import (
	"net/http"
	"strings"

	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file removes a domain's path from requests. The client's URL is never changed, so each attempt starts from it,
// and the access log shows it.

// stripPrefix sets the path for the next attempt. If it returns false, it has responded instead.
func (d *delivery) stripPrefix(req *upstream.Request, s *host, route *route) bool {
	req.Prefix, req.Path = "", ""
	if route.rules == nil || !route.rules.StripPrefix {
		return true
	}
	prefix := domain.EscapePath(route.path)
	rest, ok := upstream.RawPath(d.r.URL), true
	if route.strip != "" {
		rest, ok = domain.StripPath(rest, route.strip)
	}
	mayBePage := (d.r.Method == http.MethodGet || d.r.Method == http.MethodHead) && d.r.Header["Upgrade"] == nil &&
		strings.Contains(d.r.Header.Get("Accept"), "text/html")
	switch {
	case !ok:
		upstream.Refuse(d.w, d.r, http.StatusBadRequest, "this path is ambiguous because of its dots or escaped slashes")
	case s.strippingBypassesRestriction(rest, route):
		upstream.Refuse(d.w, d.r, http.StatusBadRequest,
			"without its prefix, this path could be read as one that is protected")
	case route.strip == "": // the root has no prefix, but serves the same pages as the service's other paths
		return true
	case d.r.URL.Path == route.path && mayBePage: // its relative links would leave the prefix
		to := *d.r.URL
		to.Path += "/"
		d.w.Header().Set("Location", to.RequestURI())
		upstream.Refuse(d.w, d.r, http.StatusTemporaryRedirect, "this site is at "+prefix+"/")
	default:
		req.Prefix, req.Path = prefix, rest
		return true
	}
	return false
}
