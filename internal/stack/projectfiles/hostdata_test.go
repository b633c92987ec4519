package projectfiles

import (
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// newServer returns a world with host data, in which vm1 has the project.
func newServer() *world {
	w := newWorld()
	w.hostData, w.kinds = true, slices.Repeat([]api.PathKind{api.PathFilled}, 3)
	for p := range strings.FieldsSeq("/p/a.conf /p/html /p/html/cache /p/big /srv /nfs /var/log /etc/a.conf /opt/a.conf") {
		w.has[p] = "vm1"
	}
	w.has["/opt/all.conf"], w.has["/opt/all.db"] = "all", "all"
	return w
}

// addFacts describes a node's paths by their names.
func (w *world) addFacts(n *api.NodeSources, q api.SourcesRequest) {
	n.Facts = make(map[string]api.PathFacts)
	for _, p := range q.Paths {
		if n.Silent || slices.Contains(n.Missing, p) {
			continue
		}
		isFile := path.Ext(p) != ""
		if isFile || p == "/nfs" {
			n.Kinds[p] = api.PathOther
		}
		n.Facts[p] = api.PathFacts{
			Kind: n.Kinds[p], File: isFile, Small: p != "/p/big", Registered: w.moves != nil, Digest: w.digests[p],
			ID: w.fileIDs[n.ID], Bytes: map[bool]int64{true: 1}[path.Ext(p) == ".db"], // an empty one would be refused
		}
	}
}

func (w *world) entries(service string) string {
	var words []string
	s := w.deployed[service]
	for _, h := range hostdata.Of(&s.Spec) {
		flags := map[bool]string{true: ":file"}[h.File] + map[bool]string{true: ":ro"}[h.ReadOnly]
		words = append(words, h.Path+flags)
	}
	return strings.Join(words, " ")
}

func (w *world) moveToVM2(source string, at time.Time) {
	name := hostdata.Name("s", source)
	w.has[source], w.has[name] = "vm1 vm2", "vm2"
	w.moves = map[string][]cluster.OutdatedVolume{name: {{Node: "vm1", MovedTo: "vm2", Since: at}}}
}

func TestListedHostData(t *testing.T) {
	for stack, want := range map[string]string{
		"./html":                     "/p/html",
		"./html:ro ./a.conf:ro":      "/p/a.conf:file:ro /p/html:ro",
		"./a.conf /opt/a.conf":       "/opt/a.conf:file /p/a.conf:file",
		"./html/cache:ro | ./html":   "/p/html",
		"/srv /new global":           "/new /srv",
		"/opt/all.conf /opt/all.db":  "/opt/all.db:file",
		"./big":                      "/p/big",
		"/nfs /var/log /etc/a.conf":  "",
		"/srv:ro /opt/a.conf:ro ./x": "",
	} {
		w, services := newServer(), strings.Split(stack, "|")
		w.drained, w.hostData = "vm2 vm3", false
		mounts := w.deploy(services...)
		if got := w.entries("s_0"); got != "" {
			t.Errorf("%s: beside an old node, it lists %s", stack, got)
		}
		w.drained, w.hostData = "", true
		for i, down := range []string{"", "", "vm1"} {
			w.unreachable, w.examinations = down, 0
			if got := w.deploy(services...); got != mounts || w.entries("s_0") != want {
				t.Errorf("%s, deployment %d: %q with %q", stack, i, got, w.entries("s_0"))
			}
			isNew := i == 0 && want != ""
			if (w.examinations > 0) != isNew || isNew && !strings.Contains(w.lines, "in backups") {
				t.Errorf("%s, deployment %d: measured %d times, and said %s", stack, i, w.examinations, w.lines)
			}
		}
	}
}

// The table does not show that a directory is new, which may be the only sign of a mistyped path.
func TestOnlyWarningsAndNewDirectoriesRepeatTheTable(t *testing.T) {
	for mounts, want := range map[string]int{"/srv": 0, "./none": 1, "/none": 1, "./big": 0} {
		w := newServer()
		w.deploy(mounts)
		namesNoVolume := func(l Line) bool { return l.InTable || !strings.Contains(l.Text, "volume s_") }
		if printed := slices.DeleteFunc(w.news, namesNoVolume); len(printed) != want {
			t.Errorf("%s: beside the table, a deployment says %v", mounts, printed)
		}
	}
}

func TestLabelsDecideOnBackups(t *testing.T) {
	exclude := settings.BackupExclude.Label
	for item, want := range map[string]string{
		"": "is in backups", "./big/": "not in backups", "/p/big": "not in backups", "other, /0": "not in backups",
		hostdata.Name("s", "/p/big"): "not in backups",
	} {
		w := newServer()
		w.labels = map[string]string{exclude: item}
		if w.deploy("./big"); !strings.Contains(w.lines, want) {
			t.Errorf("%s=%s: %s", exclude, item, w.lines)
		}
	}
	w := newServer()
	w.labels = map[string]string{exclude: "./html/cache"}
	if w.deploy("./html ./html/cache"); !strings.Contains(w.lines, "is in backups") {
		t.Errorf("a part excludes the whole: %s", w.lines)
	}
}

func TestOutdatedDataIsNeverUsed(t *testing.T) {
	for _, source := range []string{"./html", "./a.conf"} {
		w := newServer()
		w.drained = "vm2 vm3"
		w.deploy(source)
		w.moveToVM2(path.Join("/p", source), time.Time{})
		w.drained, w.always = "", true
		for _, when := range []string{"with a new service", "after 'stack rm'"} {
			if got := w.deploy(source, source+":ro"); got != "bind | bind" || w.entries("s_1") == "" {
				t.Errorf("%s %s: %s: %s", source, when, got, w.lines)
			}
			for _, dir := range w.placement.Directories["s_1"] {
				if !slices.Equal(dir.Nodes, []string{"vm2"}) {
					t.Errorf("%s %s is on %s", source, when, dir.Nodes)
				}
			}
			w.deployed = nil
		}
		if got := w.deploy(source + " @vm1"); got != "refused" {
			t.Errorf("%s on the old node: %s", source, got)
		}
		if w.unreachable = "vm2"; w.deploy(source) != "refused" {
			t.Errorf("%s while its node is down: %s", source, w.lines)
		}
	}
}

func TestGeneratedConstraintEndsWithAMove(t *testing.T) {
	w := newWorld()
	w.has["/srv"] = "vm1"
	w.deploy("/srv")
	w.hostData, w.kinds = true, newServer().kinds
	if got := w.deploy("/srv"); got != "bind on vm1" || !strings.Contains(w.lines, "--constraint-rm node.id==vm1 s_0") {
		t.Errorf("%s: %s", got, w.lines)
	}
	if w.moveToVM2("/srv", time.Time{}); w.deploy("/srv") != "bind" {
		t.Error(w.lines)
	}
}

func TestEditsOfAnOutdatedCopy(t *testing.T) {
	for _, c := range []struct {
		mount                       string
		modified, differs, withheld bool
		want                        string
	}{
		{mount: "./a.conf:ro", modified: true, want: "bind"},
		{mount: "./a.conf:ro", modified: true, differs: true, want: "sent:v1"},
		{mount: "./a.conf:ro", differs: true, withheld: true, want: "bind"},
		{mount: "./a.conf", differs: true, want: "bind"},
		{mount: "./a.conf", modified: true, want: "bind"},
		{mount: "./a.conf", modified: true, differs: true, withheld: true, want: "refused"},
	} {
		w := newServer()
		w.dir, w.drained = t.TempDir(), "vm2 vm3"
		file := w.dir + "/a.conf"
		if err := os.WriteFile(file, []byte("text"), 0o644); err != nil {
			t.Fatal(err)
		}
		w.local[file], w.has[file] = Local{Kind: File}, "vm1"
		w.deploy(c.mount)
		w.moveToVM2(file, map[bool]time.Time{false: time.Now().Add(time.Hour)}[c.modified])
		w.drained, w.digests = "", map[string]string{file: TreeDigest(file)}
		if c.differs {
			w.digests[file] = "other"
		}
		if got := w.deploy(c.mount); got != c.want || strings.Contains(w.lines, "NOT deployed") != c.withheld {
			t.Errorf("%+v: %s: %s", c, got, w.lines)
		}
		w.deployed, w.unreachable = nil, "vm2"
		if got := w.deploy(c.mount); !c.modified && got != "refused" {
			t.Errorf("%+v, without the current copy: %s", c, got)
		}
	}
}

func TestEditsOfAnOutdatedAbsolutePath(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("nodes run Linux")
	}
	for _, mode := range []string{"", ":ro"} {
		for _, machine := range []string{"vm1", "vm2", "laptop"} {
			w, dir := newServer(), t.TempDir()
			if err := os.WriteFile(dir+"/a", nil, 0o644); err != nil {
				t.Fatal(err)
			}
			w.has[dir], w.fileIDs = "vm1", map[string]string{machine: FileID(dir)}
			w.deploy(dir + mode)
			w.moveToVM2(dir, time.Time{})
			got := w.deploy(dir + mode)
			if got != "bind" || strings.Contains(w.lines, "NOT deployed (a)") != (machine == "vm1") {
				t.Errorf("%q on %s: %s: %s", mode, machine, got, w.lines)
			}
		}
	}
}

// Another node may get a clone of the project later, with an empty database.
func TestAWritableFileOnTheServerPinsItsService(t *testing.T) {
	for source, pins := range map[string]bool{"./a.db": true, "./a.db:ro": false, "./a.conf": false} {
		w := newServer()
		w.local["/p/a.db"], w.has["/p/a.db"], w.drained = Local{Kind: File, Bytes: 1}, "vm1", "vm2 vm3"
		w.deploy(source)
		isPinned := len(w.placement.Directories) > 0
		if isPinned != pins || strings.Contains(w.lines, "--send-files") == pins {
			t.Errorf("%s pins to %v: %s", source, w.placement.Directories, w.lines)
		}
	}
}

func TestIncludeLabelOverridesGuesses(t *testing.T) {
	for _, source := range []string{"/nfs", "/run/media/me/disk", "/var/lib/docker/app"} {
		w := newServer()
		w.has[source], w.labels = "vm1", map[string]string{settings.BackupInclude.Label: "/0"}
		for _, down := range []string{"", "vm1"} {
			w.unreachable = down
			if w.deploy(source); w.entries("s_0") != source {
				t.Errorf("%s is listed as %q: %s", source, w.entries("s_0"), w.lines)
			}
			if down == "" && len(w.placement.Generated) > 0 {
				t.Errorf("a constraint keeps %s from moving", source)
			}
		}
		w.deployed, w.unreachable, w.hostData = nil, "", false // as for a deploy key
		if w.deploy(source); w.entries("s_0") != "" {
			t.Errorf("%s is listed without the cluster's consent", source)
		}
	}
}
