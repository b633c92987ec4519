package proxy

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/https/upstream"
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
	raw := upstream.RawPath(u)
	spellings := []string{raw}
	if strings.Contains(raw, ";") { // programs drop parameters before or after they decode
		spellings = append(spellings, parameters.ReplaceAllString(raw, ""))
	}
	for _, spelling := range spellings {
		path, climbs := lenientPath(spelling)
		if climbs { // programs disagree on where that leads, and browsers never send it
			return true
		}
		for _, r := range s.routes {
			if len(r.path) >= len(chosen.path) && isOther(r) && within(path, r.loosePath) {
				return true
			}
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
