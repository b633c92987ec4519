package upstream

import (
	"net/url"
	"strings"
	"testing"
)

func FuzzTarget(f *testing.F) {
	for _, sent := range []string{"/a|b/c%2Fd?x=%zz", "/{x}/ü/%3b?", "//a b#\\", "/a!'()*[]%41", "/\xff\"<>^`"} {
		f.Add(sent)
	}
	f.Fuzz(func(t *testing.T, sent string) {
		u, err := url.ParseRequestURI(sent)
		if err != nil || sent[0] != '/' {
			return
		}
		path, _, _ := strings.Cut(sent, "?")
		want := strings.NewReplacer(" ", "%20", "#", "%23", `\`, "%5C").Replace(path) + sent[len(path):]
		if got := target(u); got != want {
			t.Errorf("%q is sent on as %q", sent, got)
		}
		// Go uses RawPath only if that is valid, and means the same as Path.
		valid := ValidURL(u)
		if got := valid.EscapedPath(); got != valid.RawPath || strings.Count(got, "/") != strings.Count(path, "/") {
			t.Errorf("%q is escaped as %q", sent, got)
		}
	})
}
