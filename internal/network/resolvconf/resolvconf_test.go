package resolvconf

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestContainerOptionsHaveNoNdots(t *testing.T) {
	for _, tc := range []struct{ own, engine, system, want string }{
		{"", "", "", "attempts:2"},
		{"ndots:0", "", "options edns0", "attempts:2"},
		{"ndots:5 use-vc", "", "", "use-vc"},
		{"", `{"dns-opts": ["ndots:2 timeout:1"]}`, "options edns0", "timeout:1"},
		{"", "{}", "options\tndots:2 edns0 # why\r\n;options debug\noptions rotate", "edns0 rotate"},
	} {
		m := Machine{fstest.MapFS{engineFile: {Data: []byte(tc.engine)}, systemFile: {Data: []byte(tc.system)}}}
		if got := strings.Join(m.ContainerOptions(strings.Fields(tc.own)), " "); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func TestServersBehindSystemdResolved(t *testing.T) {
	m := Machine{fstest.MapFS{
		systemFile:   {Data: []byte("nameserver 127.0.0.53\nnameserver nonsense\n")},
		resolvedFile: {Data: []byte("nameserver 10.0.0.2\n")},
	}}
	if got := fmt.Sprint(m.Servers()); got != "[127.0.0.53 10.0.0.2]" {
		t.Error(got)
	}
}
