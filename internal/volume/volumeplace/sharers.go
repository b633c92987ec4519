package volumeplace

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/scheduler"
)

// LabelSharers is a label of a service in a stack. It has, as a JSON list of lists, the constraints of the stack's
// other services that mount one of its volumes. These services may be created only after the volume has got its node.
const LabelSharers = "io.miniswarm.constraints-of-sharers"

// Sharers returns the value of [LabelSharers] for one of the services of a stack, "" if it needs none.
func Sharers(spec swarm.ServiceSpec, stack []swarm.ServiceSpec) string {
	names := func(spec swarm.ServiceSpec) []string {
		s := &cluster.Service{}
		if s.Spec = spec; !Stays(s) {
			return nil
		}
		return Names(Sample(s, 1), nil)
	}
	own := names(spec)
	var lists [][]string
	for _, other := range stack {
		theirs := constraintsOf(&other.TaskTemplate)
		if len(own) > 0 && len(theirs) > 0 && !slices.Equal(theirs, constraintsOf(&spec.TaskTemplate)) &&
			slices.ContainsFunc(names(other), func(name string) bool { return slices.Contains(own, name) }) {
			lists = append(lists, theirs)
		}
	}
	if len(lists) == 0 {
		return ""
	}
	text, _ := json.Marshal(lists) // strings always have a JSON form
	return string(text)
}

// constraintsOfSharers returns the constraints of the other services that mount the task's volumes, as far as some node
// meets them together with the task's own.
func (d *decision) constraintsOfSharers() (texts []string) {
	var lists [][]string
	_ = json.Unmarshal([]byte(d.service.Spec.Labels[LabelSharers]), &lists) // most services lack the label
	for _, vol := range d.volumes {
		for _, id := range slices.Sorted(maps.Keys(d.services[vol.name])) {
			if s := d.snap.Service(id); s != nil && id != d.service.ID {
				lists = append(lists, constraintsOf(&s.Spec.TaskTemplate))
			}
		}
	}
	together := d.constraints
	for _, list := range lists {
		theirs, _ := scheduler.ParseConstraints(list)
		more := slices.Concat(together, theirs)
		if len(theirs) > 0 && d.anyNode(func(n *cluster.Node) bool { return takesTasks(n) && meets(n, more) }) {
			together, texts = more, append(texts, list...)
		}
	}
	return texts
}
