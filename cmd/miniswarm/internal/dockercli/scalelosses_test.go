package dockercli

import (
	"strings"
	"testing"
)

func TestScalingDownNamesTheDataThatItDeletes(t *testing.T) {
	for _, c := range []struct {
		line, written string
		searches      int
		warns         bool
	}{
		{"service scale -d s_web=0", "/data", 1, true},
		{"service scale --dry-run s_web=1", "/data", 1, true},
		{"service update -d --replicas 1 s_web", "/data", 1, true},
		{"stack deploy -d -c - s", "/data", 1, true},
		{"service scale -d s_web=1", "", 1, false},
		{"service scale -d s_web=2", "/data", 0, false},
		{"service scale -d s_web=3", "/data", 0, false},
	} {
		d := startOneService(t)
		d.deployPinned()
		d.run("service scale -d s_web=2")
		d.edit(func() { d.written, d.checked.ImplicitData = strings.Fields(c.written), true })
		out := d.run(c.line)
		d.edit(func() {
			if strings.Contains(out, "deletes what the removed replicas wrote") != c.warns || d.searches != c.searches {
				t.Errorf("%+v: %d searches:\n%s", c, d.searches, out)
			}
		})
	}
}
