package takeover

import (
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestOnlyAServiceWithDataKeepsItsHostname(t *testing.T) {
	const short = "0123456789ab"
	for name, c := range map[string]struct {
		mounts []api.ComposeMount
		want   string
	}{
		"a volume":            {[]api.ComposeMount{{Source: "blog_rows", Target: "/rows"}}, short},
		"a directory":         {[]api.ComposeMount{{Source: "/srv/blog/rows", Target: "/rows"}}, short},
		"no mount":            {nil, ""},
		"a read-only volume":  {[]api.ComposeMount{{Source: "blog_rows", Target: "/rows", ReadOnly: true}}, ""},
		"the machine's files": {[]api.ComposeMount{{Source: "/var/log", Target: "/logs"}}, ""},
	} {
		b := newBlog(func(b *blog) { b.db.ID, b.db.Mounts = short+"cdef", c.mounts })
		if got := b.Hostname("db", Plan{}); got != c.want {
			t.Errorf("%s: the host name is %q, want %q", name, got, c.want)
		}
	}
}
