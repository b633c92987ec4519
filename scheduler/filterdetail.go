package scheduler

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
)

// filterResults returns the results of all filters that apply, also after the first that fails.
func (d *requirements) filterResults(nd *node) []FilterResult {
	var results []FilterResult
	for _, f := range filters {
		// That a node runs a recent release goes without saying.
		passed := !f.id.excludes(d, nd)
		if isUsual := f.id == FilterFeatureLevel && passed && d.feature.Level == 0; f.applies(d) && !isUsual {
			results = append(results, FilterResult{f.id, passed, f.detail(d, nd, passed)})
		}
	}
	return results
}

// excludes checks one filter, without the cache.
func (f Filter) excludes(d *requirements, nd *node) bool {
	e := f.entry()
	switch {
	case !e.applies(d):
		return false
	case e.passes != nil:
		return !e.passes(d.rules, nd.obj)
	}
	return e.capacity(d, nd, d.service.count(nd.num)) <= 0
}

// readyDetail returns what keeps new tasks off a node, or both of its values if nothing does.
func readyDetail(_ *requirements, nd *node, _ bool) string {
	n := nd.obj
	state := cmp.Or(n.Status.State, swarm.NodeStateUnknown)
	switch {
	case state == swarm.NodeStateUnknown:
		return "the node has not connected to the leader yet"
	case n.EngineGone():
		return "the node's Docker Engine does not answer"
	case state != swarm.NodeStateReady:
		return "the node is " + string(state)
	case availability(n) == swarm.NodeAvailabilityDrain:
		return "the node is drained"
	case availability(n) == swarm.NodeAvailabilityPause:
		return "the node is paused"
	}
	return fmt.Sprintf("state %s, availability %s", state, availability(n))
}

func resourceDetail(d *requirements, nd *node, passed bool) string {
	parts := map[bool][]string{} // by whether the node has enough
	compare := func(free, need int64, format func(int64) string, what, exactly string) {
		ok := timesFitting(free, need) > 0
		if need != 0 || !ok {
			n, f := format(need), format(free)
			if !ok && n == f {
				n, f, what = strconv.FormatInt(need, 10), strconv.FormatInt(free, 10), exactly // rounded they look equal
			}
			parts[ok] = append(parts[ok], fmt.Sprintf("needs %s%s, %s free", n, what, f))
		}
	}
	compare(nd.cpu-nd.usedCPU, d.cpu, cpus, " CPU", " NanoCPUs")
	compare(nd.mem-nd.usedMem, d.mem, humanize.Bytes, " of memory", " bytes of memory")
	for _, q := range d.genericOn(nd) {
		g := nd.generic[q.kind]
		left := g.left()
		ok := left > 0 && q.n <= left
		parts[ok] = append(parts[ok], fmt.Sprintf("needs %d %s, %d of %d free", q.n, q.kind, left, g.total()))
	}
	if d.unsatisfiable {
		parts[false] = append(parts[false], "the service reserves a generic resource with a value that is not "+
			"a number; give a count instead, such as --generic-resource gpu=2")
	}
	return strings.Join(parts[passed], "; ")
}

// cpus formats billionths of a CPU as CPUs.
func cpus(nano int64) string { return strconv.FormatFloat(float64(nano)/1e9, 'g', 6, 64) }

func pluginDetail(d *requirements, nd *node, passed bool) string {
	names := map[bool][]string{} // by whether the node has the plugin
	for _, p := range d.plugins {
		has := hasPlugin(p, nd.obj)
		names[has] = append(names[has], strings.ToLower(p.kind)+" plugin "+p.name)
	}
	if passed {
		return "has " + strings.Join(names[true], ", ")
	}
	return "lacks " + strings.Join(names[false], ", ")
}

func constraintDetail(d *requirements, nd *node, passed bool) string {
	var unmet, met []string
	for _, c := range d.constraints {
		switch {
		case c.Matches(nd.obj):
			met = append(met, c.String())
		case c.Equal && c.Value == nodenetwork.NodeOf(d.spec):
			unmet = append(unmet, fmt.Sprintf("the service needs the %s of node %s", nodenetwork.Of(d.spec), c.Value))
		default:
			unmet = append(unmet, c.explain(nd.obj))
		}
	}
	if passed {
		return strings.Join(met, ", ")
	}
	return strings.Join(unmet, "; ")
}

func platformDetail(d *requirements, nd *node, passed bool) string {
	have := nd.obj.Description.Platform
	if passed {
		return "is " + platformName(have)
	}
	if have == (swarm.Platform{}) {
		return "has not reported its platform (a node does so when it connects to a manager)"
	}
	names := make([]string, len(d.platforms))
	for i, p := range d.platforms {
		names[i] = platformName(p)
	}
	return fmt.Sprintf("is %s, the image is for %s", platformName(have), strings.Join(names, ", "))
}

func platformName(p swarm.Platform) string {
	return cmp.Or(p.OS, "any") + "/" + cmp.Or(architecture(p.Architecture), "any")
}

func dataPlaneDetail(_ *requirements, _ *node, passed bool) string {
	if passed {
		return "serves published ports and overlay networks"
	}
	return "serves no published ports or overlay networks; 'miniswarm doctor --all' says why"
}

// allowanceDetail returns the detail of a filter for something that a node allows by a word in a label.
func allowanceDetail(what, word string) func(*requirements, *node, bool) string {
	return func(_ *requirements, _ *node, passed bool) string {
		if passed {
			return "the node allows " + what
		}
		return fmt.Sprintf("the node does not allow %s; add %s to its list with 'miniswarm node update --allow'",
			what, word)
	}
}

func featureLevelDetail(d *requirements, nd *node, passed bool) string {
	f := d.feature.Or(cluster.FeatureAnything)
	if passed {
		return "its miniswarm supports " + f.Name
	}
	return fmt.Sprintf("runs %s, and %s needs %s; upgrade miniswarm on this node",
		nd.obj.FeatureLevel().Version(), f.Name, f.Level.MinVersion())
}

func hostPortDetail(d *requirements, nd *node, passed bool) string {
	var held, free []string
	for _, p := range d.ports {
		text := fmt.Sprintf("host port %d/%s", p.port, p.protocol)
		if hs := nd.ports[p]; len(hs) > 0 {
			h := hs[0]
			switch {
			case h.task == "":
				text += " just assigned to another new task of service " + h.service
			case h.service == "":
				text += " in use by task " + h.task
			default:
				text += " in use by service " + h.service + " task " + h.task
			}
			held = append(held, text)
			continue
		}
		free = append(free, text)
	}
	if passed {
		return strings.Join(free, ", ") + " free"
	}
	return strings.Join(held, "; ")
}

func maxReplicasDetail(d *requirements, nd *node, _ bool) string {
	tasks := humanize.Count(int(d.service.count(nd.num)), "task")
	return fmt.Sprintf("has %s of this service, and the limit per node is %d", tasks, d.max)
}
