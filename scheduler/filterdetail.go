package scheduler

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/bytesize"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
)

// The functions in this file repeat the filters of filter.go and say why a node passes or fails. A test checks that the
// results are the same.

func (d *requirements) resourceResult(nd *node) (Filter, bool, string) {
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
	compare(nd.mem-nd.usedMem, d.mem, bytesize.Text, " of memory", " bytes of memory")
	for _, q := range d.generic {
		g := nd.generic[q.kind]
		left := g.left()
		ok := left > 0 && q.n <= left
		parts[ok] = append(parts[ok], fmt.Sprintf("needs %d %s, %d of %d free", q.n, q.kind, left, g.total()))
	}
	if d.unsatisfiable {
		parts[false] = append(parts[false], "the service reserves a generic resource with a value that is not "+
			"a number; give a count instead, such as --generic-resource gpu=2")
	}
	passed := len(parts[false]) == 0
	return FilterResource, passed, strings.Join(parts[passed], "; ")
}

// cpus formats billionths of a CPU as CPUs.
func cpus(nano int64) string { return strconv.FormatFloat(float64(nano)/1e9, 'g', 6, 64) }

func (r *rules) pluginResult(n *cluster.Node) (Filter, bool, string) {
	var missing, found []string
	for _, p := range r.plugins {
		text := strings.ToLower(p.kind) + " plugin " + p.name
		if hasPlugin(p, n) {
			found = append(found, text)
		} else {
			missing = append(missing, text)
		}
	}
	if len(missing) > 0 {
		return FilterPlugin, false, "lacks " + strings.Join(missing, ", ")
	}
	return FilterPlugin, true, "has " + strings.Join(found, ", ")
}

func (r *rules) constraintResult(n *cluster.Node, spec *swarm.TaskSpec) (Filter, bool, string) {
	var unmet, met []string
	for _, c := range r.constraints {
		switch {
		case c.Matches(n):
			met = append(met, c.String())
		case c.Equal && c.Value == nodenetwork.NodeOf(spec):
			unmet = append(unmet, fmt.Sprintf("the service needs the %s of node %s", nodenetwork.Of(spec), c.Value))
		default:
			unmet = append(unmet, c.explain(n))
		}
	}
	if len(unmet) > 0 {
		return FilterConstraint, false, strings.Join(unmet, "; ")
	}
	return FilterConstraint, true, strings.Join(met, ", ")
}

func (r *rules) platformResult(n *cluster.Node) (Filter, bool, string) {
	have := n.Description.Platform
	names := make([]string, len(r.platforms))
	for i, p := range r.platforms {
		if platformMatches(p, have) {
			return FilterPlatform, true, "is " + platformName(have)
		}
		names[i] = platformName(p)
	}
	if have == (swarm.Platform{}) {
		return FilterPlatform, false, "has not reported its platform (a node does so when it connects to a manager)"
	}
	return FilterPlatform, false, fmt.Sprintf("is %s, the image is for %s", platformName(have), strings.Join(names, ", "))
}

func platformName(p swarm.Platform) string {
	return cmp.Or(p.OS, "any") + "/" + cmp.Or(architecture(p.Architecture), "any")
}

func dataPlaneResult(n *cluster.Node) (Filter, bool, string) {
	if n.NoDataPlane {
		return FilterDataPlane, false,
			"serves no published ports or overlay networks; 'miniswarm doctor --all' says why"
	}
	return FilterDataPlane, true, "serves published ports and overlay networks"
}

// allowanceResults returns the results of the filters privileged, devices and gpus that the task enables.
func (r *rules) allowanceResults(n *cluster.Node) []FilterResult {
	allowed := cluster.Allowed(n)
	var vs []FilterResult
	for _, q := range []struct {
		filter       Filter
		what         string
		needed, have bool
	}{
		{FilterPrivileged, "privileged containers", r.needs.Privileged, allowed.Privileged},
		{FilterDevices, "devices", r.needs.Devices, allowed.Devices},
		{FilterGPUs, "GPUs", r.needs.GPUs, allowed.GPUs},
	} {
		if q.needed {
			detail := "the node allows " + q.what
			if !q.have {
				detail = fmt.Sprintf("the node does not allow %s; add %s to its list with "+
					"'miniswarm node update --allow'", q.what, q.filter)
			}
			vs = append(vs, FilterResult{q.filter, q.have, detail})
		}
	}
	return vs
}

func (d *requirements) portResult(nd *node) (Filter, bool, string) {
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
	if len(held) > 0 {
		return FilterHostPort, false, strings.Join(held, "; ")
	}
	return FilterHostPort, true, strings.Join(free, ", ") + " free"
}

func featureLevelResult(f cluster.Feature, n *cluster.Node) (Filter, bool, string) {
	if have := n.FeatureLevel(); have < f.Level {
		return FilterFeatureLevel, false, fmt.Sprintf(
			"runs %s, and %s needs %s; upgrade miniswarm on this node", have.Version(), f.Name, f.Level.MinVersion())
	}
	return FilterFeatureLevel, true, "its miniswarm supports " + f.Name
}
