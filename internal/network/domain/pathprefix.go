package domain

import (
	"net/url"
	"strings"
)

// StripPath returns an escaped path without a domain's path. The rest keeps its escapes, and begins with exactly one
// slash, because programs read "//a/b" as a host and a path. ok is false if the path does not begin with the segments
// of prefix, as in "/app%2Fx", or if the rest has a dot segment.
func StripPath(escaped, prefix string) (rest string, ok bool) {
	rest = escaped
	for want := range strings.SplitSeq(prefix, "/") {
		var segment string
		segment, rest, _ = strings.Cut(rest, "/")
		if got, err := url.PathUnescape(segment); err != nil || got != want {
			return "", false
		}
	}
	decoded, err := url.PathUnescape(rest)
	for segment := range strings.FieldsFuncSeq(decoded, func(r rune) bool { return r == '/' || r == '\\' }) {
		if name, _, _ := strings.Cut(segment, ";"); name == "." || name == ".." {
			return "", false
		}
	}
	return "/" + strings.TrimLeft(rest, "/"), err == nil
}

// EscapePath returns a domain's path as it appears in a URL and in X-Forwarded-Prefix.
func EscapePath(path string) string { return (&url.URL{Path: path}).EscapedPath() }
