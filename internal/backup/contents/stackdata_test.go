package contents

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

type objects = []cluster.Object

// outline returns a plan's groups, by paths where there are any, and what it lacks or excludes.
func outline(all objects, facts Facts) string {
	state := cluster.NewState()
	for _, o := range append(all, &cluster.Release{ID: "r", Stack: "shop"}) {
		state.Restore(o)
	}
	p := Of(state.Snapshot(), facts)
	var texts []string
	for _, group := range p.Groups {
		var names []string
		for _, v := range group {
			if !v.IsNamed() {
				v.Name = v.Path + v.Target
			}
			names = append(names, v.Name+"@"+v.Node)
		}
		texts = append(texts, strings.Join(names, "+"))
	}
	for _, o := range p.Missing {
		texts = append(texts, "lacks "+o.What)
	}
	for _, o := range p.LeftOut {
		if o.Cache {
			texts = append(texts, "excluded")
		}
	}
	return strings.Join(slices.Concat(texts, p.Warnings), ", ")
}

func TestHostDataInAPlan(t *testing.T) {
	bind := func(source string) mount.Mount {
		return mount.Mount{Type: mount.TypeBind, Source: source, Target: "/in"}
	}
	with := func(name, exclude string, h cluster.HostData, others ...mount.Mount) *cluster.Service {
		s := service(name, exclude, append(others, bind(h.Path))...)
		label, _ := json.Marshal([]cluster.HostData{h})
		s.Spec.Labels[cluster.LabelHostData] = string(label)
		return s
	}
	dir, inner := cluster.HostData{Volume: "dir", Path: "/srv/d"}, cluster.HostData{Volume: "a-in", Path: "/srv/d/in"}
	large, static := dir, dir
	large.Large, static.ReadOnly = true, true
	facts := Facts{Nodes: []api.NodeSources{{Kinds: map[string]api.PathKind{"/nfs": api.PathOther}}}}
	nested := mount.Mount{Type: mount.TypeBind, Source: "/srv/d/db", Target: "/db"}
	down, earlier := node("a", "dir"), &cluster.Release{ID: "old", Services: []swarm.ServiceSpec{with("s", "", dir).Spec}}
	down.Status.State = swarm.NodeStateDown
	a, withDB := node("a", "dir"), node("a", "db", "dir")
	for name, c := range map[string]struct {
		objects objects
		want    string
	}{
		"with a volume":   {objects{withDB, with("s", "", dir, volume("db"))}, "db@a+/srv/d@a"},
		"read-only":       {objects{withDB, with("s", "", static, volume("db"))}, "db@a, /srv/d@a"},
		"excluded":        {objects{a, with("s", "/in", dir)}, "excluded"},
		"within excluded": {objects{a, with("s", "/in", dir, nested)}, "lacks /db in service s, excluded"},
		"both excluded":   {objects{a, with("s", "/in,/db", dir, nested)}, "excluded"},
		"unused and down": {objects{down, earlier}, ""},
		"large in 0.10":   {objects{a, with("s", "", large)}, "/srv/d@a"},
		"excluded by one": {objects{a, with("s", "/srv/d", dir), with("t", "", dir)}, "/srv/d@a"},
		"removable disk":  {objects{service("s", "", bind("/run/media/me/d"))}, "lacks /in in service s"},
		"not registered":  {objects{with("s", "", dir)}, "lacks /srv/d in service s"},
		"not listed":      {objects{service("s", "", bind("/srv/d"))}, "lacks /in in service s"},
		"no data":         {objects{service("s", "", bind("/nfs"), bind("/var/run/docker.sock"))}, ""},
		"of two stacks": {
			objects{node("a", "a-in", "db", "dir"), with("s", "", dir), with("t", "", inner, volume("db"))}, "db@a+/srv/d@a",
		},
	} {
		if got := outline(c.objects, facts); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestReplicaVolumesInAPlan(t *testing.T) {
	const named, old = cluster.CurrentFeatureLevel, cluster.FeatureLevel(6)
	file := mount.Mount{
		Type: mount.TypeBind, Source: cluster.SentSource("f", fmt.Sprintf("sha256:%064d", 0)), Target: "/app.conf",
	}
	for name, c := range map[string]struct {
		level                   cluster.FeatureLevel
		reported, live, exclude string
		stack, want             string
	}{
		"unwritten":        {level: named},
		"written":          {level: named, reported: "/data", want: "/data@a+/data@b"},
		"written just now": {level: named, live: "/data", want: "/data@a+/data@b"},
		"a config file":    {level: named, reported: "/app.conf", want: "/app.conf@a, /app.conf@b"},
		"excluded":         {level: named, reported: "/data", exclude: "/data", want: "excluded, excluded"},
		"an old node": {
			level: old, live: "/app.conf /data /tmp", want: "lacks /app.conf in service s, lacks /data in service s",
		},
		"Docker's stack":           {level: named, stack: "other", live: "/data", want: "lacks /data in service s"},
		"unwritten on an old node": {level: old},
		"excluded on an old node":  {level: old, live: "/data", exclude: "/data"},
	} {
		s := service("s", c.exclude, file)
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{}
		s.Spec.Labels[cluster.LabelStack] = cmp.Or(c.stack, "shop")
		all := objects{s}
		for i, id := range []string{"a", "b"} {
			task := running(s, id)
			task.Slot = i + 1
			task.Labels = replicadata.WithPaths(nil, []string{"/app.conf", "/data"}, strings.Fields(c.reported))
			n := node(id, replicadata.Name(task, "/left-behind"))
			n.Description = cluster.WithFeatureLevel(n.Description, c.level)
			all = append(all, task, n)
		}
		facts := Facts{
			Declared: map[string][]string{"app:1@sha256:00": {"/data/", "/tmp"}},
			Written:  map[string][]string{"s": strings.Fields(c.live)},
		}
		if got := outline(all, facts); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
