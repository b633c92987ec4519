package domain

import (
	"net/url"
	"path"
	"strings"
	"testing"
)

func FuzzStrip(f *testing.F) {
	for _, seed := range []string{"/a/é", "/%61/%c3%a9/x%2Fy", "/a/é//x", "/a%2Fé/x", "/a/é/%2e%2e/x", "/a/éx"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, escaped string) {
		const prefix = "/a/é"
		rest, ok := StripPath(escaped, prefix)
		if !ok {
			return
		}
		whole, _ := url.PathUnescape(escaped)
		decoded, err := url.PathUnescape(rest)
		keepsMeaning := err == nil && path.Clean(whole) == path.Join(prefix, path.Clean(decoded))
		if !keepsMeaning || rest[0] != '/' || strings.HasPrefix(rest, "//") || !strings.HasSuffix(escaped, rest[1:]) {
			t.Errorf("%q became %q", escaped, rest)
		}
	})
}
