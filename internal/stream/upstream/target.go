package upstream

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
)

// RawPath returns the path of a request as the client has written it. [url.URL.EscapedPath] does not: if one byte
// lacks an escape, it decodes all others, and so turns %2F into a slash.
func RawPath(u *url.URL) string {
	if u.RawPath != "" {
		return u.RawPath
	}
	return cmp.Or(u.EscapedPath(), "/")
}

// url returns the URL for the backend.
func (q *Request) url() *url.URL {
	if q.Prefix == "" {
		return q.in.URL
	}
	path, _ := url.PathUnescape(q.Path) // net/http has checked the escapes
	return &url.URL{Path: path, RawPath: q.Path, RawQuery: q.in.URL.RawQuery, ForceQuery: q.in.URL.ForceQuery}
}

// target returns the path and the query for the first line of a request. It escapes only what a backend could take for
// the end of the path or for a slash: the backend would then serve another path than the one that was routed.
func target(u *url.URL) string {
	path := escape(RawPath(u), func(c byte) bool { return c == ' ' || c == '#' || c == '\\' })
	if u.ForceQuery || u.RawQuery != "" {
		return path + "?" + u.RawQuery
	}
	return path
}

// ValidURL returns a copy of a request's URL whose methods keep the client's escapes. Bytes that no URL may have are
// escaped too.
func ValidURL(u *url.URL) *url.URL {
	valid := *u
	valid.RawPath = escape(RawPath(u), func(c byte) bool {
		return c <= ' ' || c > '~' || strings.IndexByte("\"#<>\\^`{|}", c) >= 0
	})
	return &valid
}

func escape(path string, needs func(byte) bool) string {
	var escaped []byte
	copied := 0
	for i := range len(path) {
		if needs(path[i]) {
			escaped, copied = fmt.Appendf(escaped, "%s%%%02X", path[copied:i], path[i]), i+1
		}
	}
	return string(escaped) + path[copied:]
}
