package projectfiles

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// world is a project in /p, and a cluster of vm1, vm2 and vm3.
type world struct {
	authored []string          // the withheld files that a person has changed
	fileIDs  map[string]string // by node

	dir         string
	local       map[string]Local
	has         map[string]string // the nodes that have a path or a volume
	unreachable string
	drained     string
	old         string
	always      bool
	lost        []string
	version     string // of all local content
	deployed    map[string]swarm.Service
	lines       string
	news        []Line
	sent        []string
	changed     string // the nodes on which tasks have changed the volumes
	// kinds has the kind of all paths for each node. Without it, the cluster has no placement groups.
	kinds     []api.PathKind
	placement api.StackPlacement
	// hostData is set if all nodes have that feature.
	hostData     bool
	moves        map[string][]cluster.OutdatedVolume
	digests      map[string]string // of the nodes' paths
	labels       map[string]string // of all services
	examinations int
}

func newWorld() *world {
	return &world{dir: "/p", has: map[string]string{}, version: "1", local: map[string]Local{
		"/p": {Kind: Directory}, "/p/a.conf": {Kind: File}, "/p/html": {Kind: Directory}, "/p/empty": {Kind: EmptyDirectory},
		"/p/big": {Kind: Directory, Err: ErrTooLarge}, "/shared": {Kind: Directory}, "/home/.gitconfig": {Kind: File},
		"/p/big.bin": {Kind: File, Err: ErrTooLarge}, "/": {Kind: Directory, Err: ErrTooLarge},
	}}
}

// deploy takes services as "SOURCE[:ro]... [@NODE] [global] [cap_drop] [volume=NAME]". It returns their mounts and
// constraints, or "refused". The target of a mount is its position.
func (w *world) deploy(services ...string) string {
	p := &Project{Stack: "s", Dir: w.dir, Deployed: w.deployed, SendAlways: w.always}
	relative := make(map[string]bool)
	for i, text := range services {
		s, c := swarm.ServiceSpec{}, &swarm.ContainerSpec{}
		s.Name, s.Labels, s.TaskTemplate.ContainerSpec = fmt.Sprint("s_", i), map[string]string{}, c
		s.TaskTemplate.Placement = &swarm.Placement{}
		maps.Copy(s.Labels, w.labels)
		for j, word := range strings.Fields(text) {
			m := mount.Mount{Type: mount.TypeBind, Target: fmt.Sprint("/", j)}
			if node, ok := strings.CutPrefix(word, "@"); ok {
				s.TaskTemplate.Placement.Constraints = []string{"node.hostname==" + node}
				continue
			} else if node, ok := strings.CutPrefix(word, "bridge="); ok {
				c.Labels = map[string]string{cluster.LabelNodeNetworks: `{"Networks":[{"Target":"proxy"}]}`}
				s.TaskTemplate.Placement.Constraints = append(constraintsOf(&s), "node.id == "+node)
				continue
			} else if word == "cap_drop" {
				c.CapabilityDrop = []string{"ALL"}
				continue
			} else if word == "global" {
				s.Mode.Global = &swarm.GlobalService{}
				continue
			} else if name, ok := strings.CutPrefix(word, "volume="); ok {
				m.Type, m.Source = mount.TypeVolume, name
			} else if m.Source, m.ReadOnly = strings.CutSuffix(word, ":ro"); word[0] == '.' {
				m.Source = path.Join(w.dir, m.Source)
				relative[m.Source] = true
			}
			c.Mounts = append(c.Mounts, m)
		}
		p.Services = append(p.Services, s)
	}
	p.FindBinds(func(_ string, m mount.Mount) (bool, bool) { return relative[m.Source], true },
		func(source string, _ bool, _ ...string) Local { return w.local[source] })
	plan := p.Decide(w.response(p.Question()))
	_ = plan.Examine(func(q api.SourcesRequest) (api.SourcesResponse, error) { // it has no errors of its own
		w.examinations++
		return w.response(q), nil
	})
	ids := make(map[string]string)
	for _, source := range plan.Archives() {
		ids[source] = "v" + w.version
	}
	plan.HoldBackEdits(w.response(plan.Identify(ids)))
	w.lines, w.sent = fmt.Sprint(plan.Lines()), plan.Archives()
	w.news = slices.DeleteFunc(plan.Lines(), func(l Line) bool { return l.Level == Repeated })
	if slices.ContainsFunc(plan.Lines(), func(l Line) bool { return l.Level == Refusal }) {
		return "refused"
	}
	w.placement = plan.Placement()
	plan.Apply(ids)
	w.deployed = make(map[string]swarm.Service)
	var results []string
	for _, s := range p.Services {
		w.deployed[s.Name] = swarm.Service{Spec: s}
		results = append(results, describe(&s))
	}
	return strings.Join(results, " | ")
}

func describe(s *swarm.ServiceSpec) string {
	var words []string
	for _, m := range mountsOf(s) {
		word := string(m.Type)
		if id, ok := cluster.SentFiles(m); ok {
			word = "sent:" + id
		} else if cluster.CreatedFolder(m) != "" {
			word = "created"
		} else if id, ok := cluster.Seed(m); ok {
			word = path.Join("seeded:"+id, m.VolumeOptions.Subpath)
		}
		words = append(words, word)
	}
	if id := pinOf(s, &swarm.ServiceSpec{}); id != "" {
		words = append(words, "on "+id)
	}
	return strings.Join(words, " ")
}

func (w *world) response(q api.SourcesRequest) (a api.SourcesResponse) {
	a.LostImages = w.lost
	a.HostData, a.Moves = w.hostData, w.moves
	for _, name := range []string{"vm1", "vm2", "vm3"} {
		in := func(list string) bool { return list == "all" || strings.Contains(list, name) }
		n := api.NodeSources{ID: name, Name: name, Silent: in(w.unreachable), Drained: in(w.drained)}
		for service, constraints := range q.Constraints {
			if len(constraints) == 0 || in(constraints[0]) {
				n.Services = append(n.Services, service)
			}
		}
		n.Missing = slices.DeleteFunc(slices.Clone(q.Paths), func(p string) bool { return n.Silent || in(w.has[p]) })
		n.Volumes = slices.DeleteFunc(slices.Clone(q.Volumes), func(v string) bool { return !in(w.has[v]) })
		if !n.Silent && !in(w.old) {
			n.Obstacles = make(map[string]string)
			for volume := range q.Seeds {
				n.Obstacles[volume] = map[bool]string{true: "a task has changed it"}[in(w.changed)]
				if w.authored != nil {
					n.Edits = map[string]api.EditCheck{volume: {Written: true, Withheld: w.authored, Authored: w.authored}}
				}
			}
		}
		if w.kinds != nil {
			n.Kinds = make(map[string]api.PathKind)
			for _, p := range q.Paths {
				n.Kinds[p] = w.kinds[len(a.Nodes)]
			}
		}
		if w.hostData {
			w.addFacts(&n, q)
		}
		a.Nodes = append(a.Nodes, n)
	}
	return a
}

// Each case is also deployed a second time, which must change nothing.
func TestFirstDeployment(t *testing.T) {
	for _, c := range []struct{ services, has, state, want, says string }{
		{"./html:ro ./a.conf /srv", "/p/html=all /p/a.conf=all /srv=all", "", "bind bind bind", "stays a bind mount"},
		{"./html:ro @vm2", "/p/html=vm2", "", "bind", ""},
		{"./html:ro", "/p/html=vm1,vm2", "drained", "bind", ""},
		{"./html:ro", "/p/html=all", "always", "sent:v1", ""},
		{"./html:ro /p/a.conf:ro ../shared:ro", "", "", "sent:v1 sent:v1 sent:v1", "../shared is uploaded"},
		{"./html:ro", "/p/html=vm1", "unreachable", "sent:v1", ""},
		{"./a.conf", "", "", "sent:v1", "keeps its own writes"},
		{"./none:ro", "", "", "sent:v1", "empty directory"},
		{"./empty:ro", "/p/empty=vm1", "", "bind", ""},
		{"/shared:ro /home/.gitconfig ./none.yml /dev/dri", "", "", "bind bind bind bind", ""},
		{"./big:ro", "", "", "sent:v1", "./big is uploaded"},
		{"./big:ro", "/p/big=vm1", "", "bind", "add --send-files"},
		{"./big:ro", "/p/big=vm1", "always", "sent:v1", ""},
		{"./big:ro | ./big", "", "", "refused", "more than 100 MiB"},
		{"./big.bin", "", "", "refused", "add :ro"},
		{"./big.bin:ro", "", "", "sent:v1", ""},
		{"..:ro", "", "", "refused", "only the parts"},
		{"./big", "", "", "refused", "volume import s_big-"},
		{"./html ./empty ./none", "", "", "seeded:v1 seeded:v1 volume", "add :ro"},
		{"./html | ./html:ro", "", "", "seeded:v1 | seeded:v1", ""},
		{"./html/sub | ./html", "", "", "seeded:v1/sub | seeded:v1", "is a part of volume s_html-"},
		{". | ./none | ./html:ro", "", "", "seeded:v1 | volume | sent:v1", "does not show what is written to ./none"},
		{"./html | ./html:ro", "/p/html=vm2", "", "bind on vm2 | bind on vm2", "is on vm2"},
		{"/srv", "/srv=vm3", "drained", "bind on vm3", "waits while"},
		{"/srv", "/srv=vm1,vm2", "", "bind", ""},
		{"/srv global", "/srv=vm1", "", "bind", ""},
		{"/srv | /srv/in:ro", "", "", "created | created", "is created"},
		{"/srv global", "", "", "created", "each node with a replica has its own"},
		{"/shared", "", "", "created", "on this machine is not sent"},
		{"/srv @vm1", "/srv=vm2", "", "created", "is also on vm2"},
		{"/srv | /srv/in", "/srv=vm2", "", "bind on vm2 | created on vm2", ""},
		{"/srv | /srv/in:ro", "/srv=all", "", "bind | bind", ""},
		{"/srv", "", "unreachable", "refused", "may have data on vm3"},
		{"./none @vm1", "", "unreachable", "volume", ""},
		{"/a /b", "/a=vm1 /b=vm2", "", "refused", "another directory"},
		{"/a volume=db", "/a=vm1 db=vm2", "", "refused", "volume move db vm1"},
	} {
		w := newWorld()
		for pair := range strings.FieldsSeq(c.has) {
			name, nodes, _ := strings.Cut(pair, "=")
			w.has[name] = nodes
		}
		w.always = c.state == "always"
		states := map[string]*string{"unreachable": &w.unreachable, "drained": &w.drained}
		if vm3 := states[c.state]; vm3 != nil {
			*vm3 = "vm3"
		}
		if got := w.deploy(strings.Split(c.services, "|")...); got != c.want || !strings.Contains(w.lines, c.says) {
			t.Errorf("%+v: got %q, %s", c, got, w.lines)
		}
		if got := w.deploy(strings.Split(c.services, "|")...); got != c.want {
			t.Errorf("%+v: the second deployment gives %q, %s", c, got, w.lines)
		}
	}
}

func TestLaterDeployments(t *testing.T) {
	var w *world
	expect := func(services, want, says string) {
		t.Helper()
		if got := w.deploy(strings.Split(services, "|")...); got != want || !strings.Contains(w.lines, says) {
			t.Errorf("%s: got %q, %s; want %q, %q", services, got, w.lines, want, says)
		}
	}

	// New content rolls out, but not into the volume of an unreachable node. Nodes that get the paths change nothing.
	w = newWorld()
	expect("./a.conf:ro ./html /srv", "sent:v1 seeded:v1 created", "")
	w.version, w.unreachable = "2", "vm2"
	w.has = map[string]string{"/p/a.conf": "all", "/p/html": "all", "/srv": "all", hostdata.Name("s", "./html"): "vm2"}
	expect("./a.conf:ro ./html /srv", "sent:v2 seeded:v1 created", "NOT deployed: vm2 has volume")
	w.has, w.lost = map[string]string{hostdata.Name("s", "./html"): "vm2"}, []string{"v1"}
	expect("./a.conf:ro ./html", "sent:v2 seeded:v2", "")
	expect("./a.conf:ro ./html:ro", "sent:v2 sent:v2", "replaces volume s_html-")
	delete(w.local, "/p/html")
	expect("./a.conf:ro ./html:ro", "refused", "does not exist now")

	// A deployment whose tasks never started has filled no volume.
	w = newWorld()
	expect("./html", "seeded:v1", "")
	w.version = "2"
	expect("./html", "seeded:v2", "")

	// After 'stack rm', from another directory, and while the node with the data is down. The names are stored data.
	w = newWorld()
	w.dir, w.unreachable = "/elsewhere", "vm2"
	w.has = map[string]string{"s_data-c2bbd0": "vm2", "s_srv-a3d9ac": "vm2", "/srv": "vm1"}
	expect("./data /srv | ./data/sub", "volume created | seeded:/sub", "on vm2")

	// A bind mount stays when nodes join, and when its data vanishes.
	w = newWorld()
	w.has = map[string]string{"/p/html": "all", "/p/a.conf": "all"}
	expect("./html ./a.conf:ro", "bind bind", "")
	w.has = map[string]string{"/p/html": "vm1", "/p/a.conf": "vm1"}
	expect("./html ./a.conf:ro", "bind bind", "--send-files")
	w.has = map[string]string{}
	expect("./html ./a.conf:ro | ./html", "bind sent:v1 | bind", "")
	w.dir = "/laptop"
	expect("./html", "refused", "has its data in /p/html")
	expect("./other", "volume", "replaces /p/html")

	// A service stays with its directory until a constraint sends it away.
	w = newWorld()
	w.has["/srv"] = "vm2"
	expect("/srv", "bind on vm2", "")
	for _, w.has["/srv"] = range []string{"all", "vm1"} {
		expect("/srv", "bind on vm2", "")
	}
	w.unreachable = "vm2"
	expect("/srv", "bind on vm2", "")
	expect("/srv @vm1", "bind", "stays behind")
}

// Each case changes the world after a first deployment, in a way that would part a service from its data.
func TestDataIsNotLeftSilently(t *testing.T) {
	elsewhere := func(w *world) {
		w.dir, w.local = "/q", map[string]Local{"/q/a.conf": {Kind: File}, "/q/html": {Kind: Directory}}
	}
	nothing := func(*world) {}
	for _, c := range []struct {
		first, onVM1       string
		change             func(*world)
		second, want, says string
	}{
		{"/p/data", "", elsewhere, "/q/data", "refused", "has its data in /p/data"}, // as ${PWD}/data
		{"/home/a/data", "/home/a/data", nothing, "/home/b/data", "refused", "has its data in /home/a/data"},
		{"/home/a/data", "", nothing, "/home/b/data", "refused", "has its data in /home/a/data"},
		{"./a.conf @vm1", "/p/a.conf", elsewhere, "./a.conf @vm1", "refused", "--send-files"},
		{"./a.conf:ro @vm1", "/p/a.conf", elsewhere, "./a.conf:ro @vm1", "sent:v1", ""},
		{"./a.conf @vm1", "/p/a.conf", func(w *world) { elsewhere(w); w.always = true },
			"./a.conf @vm1", "sent:v1", "replaces /p/a.conf"},
		{"./html", "/p/html", func(w *world) { elsewhere(w); w.has["/q/html"] = "vm2" },
			"./html", "bind on vm2", "replaces /p/html"},
		{"./html:ro | ./html", "", nothing, "./html:ro", "seeded:v1", ""}, // the writer's profile is not active
		{"./html:ro | ./html", "/p/html", nothing, "./html:ro", "bind on vm1", ""},
		{"/other", "/srv", func(w *world) { w.unreachable = "vm2" }, "/srv", "bind on vm1", "may also be on vm2"},
	} {
		w := newWorld()
		w.has[c.onVM1] = "vm1"
		w.deploy(strings.Split(c.first, "|")...)
		c.change(w)
		if got := w.deploy(c.second); got != c.want || !strings.Contains(w.lines, c.says) {
			t.Errorf("%s, then %s: got %q, %s; want %q, %q", c.first, c.second, got, w.lines, c.want, c.says)
		}
	}
}

func TestBindMountOfContentNamesSendFiles(t *testing.T) {
	for mounts, want := range map[string]bool{"./html:ro": true, "./a.conf": true, "./html": false} {
		w := newWorld()
		w.has = map[string]string{"/p/html": "all", "/p/a.conf": "all"}
		const advice = "their own copies are used, and changes do not roll out; to send yours, add --send-files"
		if got := w.deploy(mounts); got != "bind" || strings.Contains(w.lines, advice) != want {
			t.Errorf("%s: got %q, %s", mounts, got, w.lines)
		}
	}
}

func TestBridgeLeavesNoDirectoryBehind(t *testing.T) {
	for words, isRefused := range map[string]bool{"bridge=vm1": true, "bridge=vm2": false, "@vm1 bridge=vm1": false} {
		w := newWorld()
		w.has["/srv/db"] = "vm2"
		if got := w.deploy("/srv/db " + words); (got == "refused") != isRefused {
			t.Errorf("%s: got %s: %s", words, got, w.lines)
		}
	}
}
