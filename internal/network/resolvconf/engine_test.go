package resolvconf

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEngineServers(t *testing.T) {
	for _, tc := range []struct{ file, flags, want string }{
		{"", "", "[]"},
		{`{"dns": ["192.0.2.1", "2001:db8::1"]}`, "--debug", "[192.0.2.1 2001:db8::1]"},
		{"{", "--dns 192.0.2.2 --dns-search x --dns=192.0.2.3,192.0.2.4", "[192.0.2.2 192.0.2.3 192.0.2.4]"},
		{`{"dns": ["192.0.2.1"]}`, "--config-file /other.json", "[192.0.2.9]"},
	} {
		m := Machine{fstest.MapFS{
			engineFile:       {Data: []byte(tc.file)},
			"other.json":     {Data: []byte(`{"dns": ["192.0.2.9"]}`)},
			enginePIDFile:    {Data: []byte("7")},
			"proc/7/cmdline": {Data: []byte(strings.ReplaceAll("dockerd "+tc.flags+" ", " ", "\x00"))},
		}}
		if got := fmt.Sprint(m.EngineServers()); got != tc.want {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}
