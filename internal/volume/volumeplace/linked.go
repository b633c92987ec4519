package volumeplace

import "strings"

// LabelLinked is a label of a service in a stack. It has, with commas, the names of the volumes that should be on one
// node, because services of the stack mount them together. These services may be created later.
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
