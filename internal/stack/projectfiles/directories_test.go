package projectfiles

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestDirectoriesThatPin(t *testing.T) {
	const empty, filled, other = api.PathEmpty, api.PathFilled, api.PathOther
	for _, c := range []struct {
		service, has      string
		kinds             [3]api.PathKind
		want, directories string
	}{
		{"/srv", "all", [3]api.PathKind{empty, filled, empty}, "bind", "[{/srv [vm1 vm2 vm3] [vm2] [] false}]"},
		{"/srv", "vm2", [3]api.PathKind{1: empty}, "bind", "[{/srv [vm2] [] [] true}]"},
		{"/srv", "all", [3]api.PathKind{filled, other, other}, "bind", "[]"}, // vm1 exports it
		{"/srv", "all", [3]api.PathKind{filled, filled, ""}, "bind", "[]"},
		{"/srv", "vm2", [3]api.PathKind{1: other}, "bind on vm2", "[]"},
		{"/srv:ro", "all", [3]api.PathKind{filled, filled, filled}, "bind", "[]"},
		{"/srv global", "all", [3]api.PathKind{filled, filled, filled}, "bind", "[]"},
		{"/var/log", "all", [3]api.PathKind{filled, filled, filled}, "bind", "[]"},
		{"/dev/dri", "vm2", [3]api.PathKind{1: filled}, "bind on vm2", "[]"},
	} {
		w := newWorld()
		w.has = map[string]string{"/srv": c.has, "/var/log": c.has, "/dev/dri": c.has}
		w.kinds = c.kinds[:]
		got := w.deploy(c.service)
		if directories := fmt.Sprint(w.placement.Directories["s_0"]); got != c.want || directories != c.directories {
			t.Errorf("%+v: got %q and %s", c, got, directories)
		}
	}
}

func TestDeployedConstraintStays(t *testing.T) {
	w := newWorld()
	w.has["/srv"] = "vm2"
	w.deploy("/srv")
	w.has["/srv"], w.kinds = "all", []api.PathKind{api.PathEmpty, api.PathFilled, api.PathEmpty}
	if got := w.deploy("/srv"); got != "bind on vm2" {
		t.Errorf("after the upgrade: %q", got)
	}
	if got := w.deploy("/srv @vm1"); got != "refused" || !strings.Contains(w.lines, "service rm s_0") {
		t.Errorf("a constraint to an empty directory: %q, %s", got, w.lines)
	}
}

func TestMissingTimezoneFileIsSkipped(t *testing.T) {
	const service = "/etc/timezone:ro ./html:ro"
	for _, c := range []struct{ first, second, want string }{
		{"", "", "sent:v1"},
		{"vm1", "vm1", "sent:v1"},
		{"all", "vm1", "bind sent:v1"}, // an unchanged file replaces no task
		{"all", "", "sent:v1"},
	} {
		w := newWorld()
		w.has[timezoneFile] = c.first
		if w.deploy(service); strings.Contains(w.lines, "is not mounted") == (c.first == "all") {
			t.Errorf("%+v: the first deployment says %s", c, w.lines)
		}
		w.has[timezoneFile] = c.second
		if got := w.deploy(service); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
