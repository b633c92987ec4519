package volumeplace

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Services that share a volume need the same node. So the first of them to start should choose a node that also meets
// the constraints of the others, its sharers. This file collects those constraints.

// LabelSharers has, as a JSON list of lists, the constraints of other services that will mount one of a service's
// volumes.
// Stored by 0.6: services have it in place of a placement group.
const LabelSharers = "io.miniswarm.constraints-of-sharers"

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
