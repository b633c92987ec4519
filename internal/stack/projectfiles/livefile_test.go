package projectfiles

import (
	"testing"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestRenamedServiceKeepsItsDataFile(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{"./app.db", "./app.db", "bind"},
		{"./app.db", "./app.db @vm2", "sent:v1"},
		{"./app.db", "./app.db global", "sent:v1"},
		{"./app.db:ro", "./app.db:ro", "sent:v1"},
		{"./a.conf", "./a.conf", "sent:v1"},
	} {
		w := newWorld()
		w.hostData, w.kinds = true, make([]api.PathKind, 3)
		w.local["/p/app.db"] = Local{Kind: File, Bytes: 1}
		w.has["/p/app.db"], w.has["/p/a.conf"] = "vm1", "vm1"
		w.deploy(c.before + " @vm1")
		w.deployed["s_old"] = w.deployed["s_0"]
		delete(w.deployed, "s_0")
		if got := w.deploy(c.after); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
