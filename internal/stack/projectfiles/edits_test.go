package projectfiles

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

func TestEditOfADirectory(t *testing.T) {
	const both = "./html | ./html:ro"
	for _, c := range []struct {
		change             func(*world)
		second, want, says string
	}{
		{func(*world) {}, both, "seeded:v2 | seeded:v2", "is updated to match your directory"},
		{func(w *world) { w.unreachable = "vm2" }, both, "seeded:v2 | seeded:v2", "is updated to match your directory"},
		{func(w *world) { w.deployed = nil }, both, "seeded:v2 | seeded:v2", "is updated to match your directory"},
		{func(w *world) { w.version, w.changed = "1", "all" }, both, "seeded:v1 | seeded:v1", "is volume"},
		{func(w *world) { w.local["/p/html"] = Local{Kind: EmptyDirectory} }, both, "seeded:v1 | seeded:v1", "is volume"},
		{func(w *world) { w.local["/p/html"] = Local{Kind: Directory, Placeholders: true} }, both,
			"seeded:v1 | seeded:v1", "is volume"},
		{func(w *world) { w.changed = "vm2" }, both, "seeded:v1 | seeded:v1", "NOT deployed: volume s_html-"},
		{func(w *world) { w.changed, w.authored = "vm2", []string{"a.py"} }, both, "refused", "NOT deployed: volume"},
		{func(w *world) { w.authored = []string{"a.conf"} }, both, "refused",
			"NOT deployed (a.conf), because a task has changed"},
		{func(w *world) { w.changed, w.deployed = "vm2", nil }, both, "seeded:v2 | seeded:v2", "NOT deployed: volume"},
		{func(w *world) { w.unreachable = "all" }, both, "seeded:v1 | seeded:v1", "NOT deployed: vm2 has volume"},
		{func(w *world) { w.old = "vm1" }, both, "seeded:v1 | seeded:v1", "NOT deployed: vm1 does not report"},
		{func(w *world) { w.local["/p/html"] = w.local["/p/big"] }, both, "seeded:v1 | seeded:v1", "NOT deployed: it"},
		{func(*world) {}, "./html", "seeded:v1", "NOT deployed: service s_1"},
	} {
		w := newWorld()
		w.deploy(strings.Split(both, "|")...)
		w.version, w.has[hostdata.Name("s", "./html")] = "2", "vm1,vm2"
		c.change(w)
		got := w.deploy(strings.Split(c.second, "|")...)
		if got != c.want || !strings.Contains(w.lines, c.says) ||
			strings.Contains(w.lines, "NOT") != strings.Contains(c.says, "NOT") {
			t.Errorf("got %q, %s; want %q, %q", got, w.lines, c.want, c.says)
		}
		if strings.Contains(c.says, "NOT") && strings.Contains(got, "v1") && len(w.sent) > 0 {
			t.Errorf("%s: %v is sent in vain", c.says, w.sent)
		}
	}
}

func TestOnlyANewMountAsksForRootAccess(t *testing.T) {
	for first, want := range map[string]string{"./none": "volume", "./none cap_drop": "seeded:"} {
		w := newWorld()
		if got, again := w.deploy(first), w.deploy("./none cap_drop"); got != want || again != want {
			t.Errorf("%s: got %q, then %q; want %q", first, got, again, want)
		}
	}
}

func TestOutcomeIsToldOnce(t *testing.T) {
	w := newWorld()
	w.has["/kept"] = "vm2"
	const mounts = "./a.conf:ro ./html /srv /kept"
	if w.deploy(mounts); len(w.news) != 4 {
		t.Errorf("the first deployment says %v", w.news)
	}
	w.has[hostdata.Name("s", "./html")], w.has[hostdata.Name("s", "/srv")] = "vm2", "vm2"
	if w.deploy(mounts); len(w.news) != 0 {
		t.Errorf("an unchanged deployment says %v", w.news)
	}
	w.version = "2"
	if w.deploy(mounts); len(w.news) != 2 {
		t.Errorf("a deployment with edits says %v", w.news)
	}
}

func TestCovered(t *testing.T) {
	for services, want := range map[string]string{
		"/p:/app :/app/node_modules :/application":          "node_modules",
		"/p:/app :/app/a/b | /p:/code :/code/a":             "a/b",
		"/p:/app :/app/node_modules | /p:/code":             "",
		"/p:/app /p/data:/app/data":                         "data",
		"/p/web:/app /p/web/data:/app/data":                 "",
		"/p/web:/app :/app/lib | /p/web/lib/one:/one":       "",
		"/p/web:/app :/app/lib/big | /p/web/lib:/lib":       "",
		"/p/web:/app :/app/lib/big | /p/web/other:/another": "lib/big",
	} {
		p := &Project{Dir: "/p"}
		for service := range strings.SplitSeq(services, "|") {
			c := &swarm.ContainerSpec{}
			for word := range strings.FieldsSeq(service) {
				m := mount.Mount{Type: mount.TypeBind}
				if m.Source, m.Target, _ = strings.Cut(word, ":"); m.Source == "" {
					m.Type = mount.TypeVolume
				}
				c.Mounts = append(c.Mounts, m)
			}
			p.Services = append(p.Services, swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: c}})
		}
		var inspected []string
		source, _, _ := strings.Cut(services, ":")
		p.FindBinds(func(string, mount.Mount) (bool, bool) { return true, true },
			func(s string, _ bool, covered ...string) Local {
				if s == source {
					inspected = covered
				}
				return Local{}
			})
		if !slices.Equal(inspected, strings.Fields(want)) {
			t.Errorf("%s: got %q, want %q", services, inspected, want)
		}
	}
}

func TestCoveredFilesAreNotSent(t *testing.T) {
	dir, archive := t.TempDir(), new(bytes.Buffer)
	big := filepath.Join(dir, "node_modules", "big")
	err := errors.Join(os.Mkdir(filepath.Dir(big), 0o755), os.WriteFile(big, nil, 0o644), os.Truncate(big, MaxBytes+1),
		os.WriteFile(filepath.Join(dir, ".env"), []byte("password"), 0o644), Pack(archive, dir, "node_modules", ".env"),
		Inspect(dir, true, "node_modules").Err)
	if text := archive.String(); err != nil || strings.Contains(text, "big") || strings.Contains(text, "password") ||
		!strings.Contains(text, "node_modules") || !strings.Contains(text, ".env") {
		t.Errorf("the archive has more or less than the mount points: %v", err)
	}
}
