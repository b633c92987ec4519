package proxy

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stream/upstream"
)

// This file prevents bypassing the basic auth or IP allowlist of one path, such as /admin, with another spelling that
// the proxy would route to a different service on the same host name.

var (
	escapedByte = regexp.MustCompile(`%[[:xdigit:]]{2}`)
	parameters  = regexp.MustCompile(`;[^/]*`)
)

// bypassesRestriction reports whether an application could interpret a path that is routed to chosen as a path that
// another service restricts. Both services may run the same program, and some treat /Admin;x as /admin.
func (s *host) bypassesRestriction(u *url.URL, chosen *route) bool {
	isOther := func(r *route) bool { return r.restricted && r.service != chosen.service }
	if !s.restricted || !slices.ContainsFunc(s.routes, isOther) {
		return false
	}
	return mayBeReadAs(upstream.RawPath(u), func(path string) bool {
		return slices.ContainsFunc(s.routes, func(r *route) bool {
			return len(r.path) >= len(chosen.path) && isOther(r) && pathname.HasPrefix(path, r.loosePath)
		})
	})
}

// strippingBypassesRestriction is bypassesRestriction for the rest of a path, which the replicas of chosen get.
func (s *host) strippingBypassesRestriction(rest string, chosen *route) bool {
	for _, r := range s.routes {
		// A restriction of the whole host would leave chosen no path. "domain ls" warns about that case.
		if !r.restricted || r.path == "" || sameRestrictions(r.rules, chosen.rules) {
			continue
		}
		isRelated := r.rules == nil || domain.MayBeSameProgram(r.rules.Repository, chosen.rules.Repository)
		isProtected := func(path string) bool {
			// If chosen's service has /v1 and /v2, then /v2/admin is another name for /v1/admin.
			isAlias := func(own *route) bool {
				return own.service == chosen.service && len(own.path) < len(r.path) &&
					pathname.HasPrefix(own.loosePath+path, r.loosePath)
			}
			return isRelated && r.strip == "" && pathname.HasPrefix(path, r.loosePath) || slices.ContainsFunc(s.routes, isAlias)
		}
		if mayBeReadAs(rest, isProtected) {
			return true
		}
	}
	return false
}

// sameRestrictions reports whether a client that has passed b would pass a, which may be nil.
func sameRestrictions(a, b *Rules) bool {
	return a != nil && a.Guards() && !a.Closed && maps.Equal(a.Logins, b.Logins) && slices.Equal(a.Allow, b.Allow)
}

// mayBeReadAs reports whether some program could read an escaped path as a protected one.
func mayBeReadAs(raw string, isProtected func(path string) bool) bool {
	spellings := []string{raw}
	if strings.Contains(raw, ";") { // programs drop parameters before or after they decode
		spellings = append(spellings, parameters.ReplaceAllString(raw, ""))
	}
	for _, spelling := range spellings {
		// Programs disagree on where a path that climbs leads, and browsers never send one.
		if path, climbs := lenientPath(spelling); climbs || isProtected(path) {
			return true
		}
	}
	return false
}

// lenientPath reads a path as the most lenient programs do. It reports whether the path has a segment such as "..".
func lenientPath(path string) (read string, climbs bool) {
	for range 3 { // each program on the way may decode once more
		if !strings.Contains(path, "%") {
			break
		}
		path = escapedByte.ReplaceAllStringFunc(path, func(escape string) string {
			c, _ := url.PathUnescape(escape) // it is valid
			return c
		})
	}
	var b strings.Builder
	for segment := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' || r == '\\' }) {
		if end := strings.IndexAny(segment, ";?#\x00"); end >= 0 {
			segment = segment[:end]
		}
		if name := strings.TrimSpace(strings.TrimRight(segment, ". \t\r\n")); name != "" {
			b.WriteString("/" + strings.ToLower(strings.ToUpper(name)))
		} else if strings.Count(segment, ".") > 1 {
			return "", true
		}
	}
	return b.String(), false
}
