package volumeplace

import "strings"

// This file supports a label from older versions of the CLI. A task whose own volumes do not exist yet prefers a node
// that has one of the linked volumes, so that related services end up together.

// LabelLinked has, with commas, the names of volumes that should be on a service's node.
// Stored by 0.6: services have it in place of a placement group.
const LabelLinked = "io.miniswarm.linked-volumes"

// linkedNode returns a node that has one of the volumes in [LabelLinked], "" if none has.
func (d *decision) linkedNode() string {
	for name := range strings.SplitSeq(d.service.Spec.Labels[LabelLinked], ",") {
		for _, id := range d.holders(d.snap, name) {
			if n := d.snap.Node(id); takesTasks(n) && meets(n, d.constraints) {
				return id
			}
		}
	}
	return ""
}
