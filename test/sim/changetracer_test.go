package sim

import (
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
)

// changeTracer traces the states of tasks, updates and releases when they change.
type changeTracer struct {
	index uint64
	shown map[string]string // by id
}

func (c *changeTracer) trace(w *world, snap *cluster.Snapshot) {
	if snap.Index() == c.index {
		return
	}
	before := c.shown
	c.index, c.shown = snap.Index(), map[string]string{}
	show := func(id, format string, args ...any) {
		if c.shown[id] = fmt.Sprintf(format, args...); c.shown[id] != before[id] {
			w.trace("%s", c.shown[id])
		}
	}
	for t := range snap.Tasks() {
		show(t.ID, "  task %.4s of %s in slot %d on %v: %s, desired %s %s",
			t.ID, t.Spec.ContainerSpec.Image, t.Slot, w.hostOf(t.NodeID), t.Status.State, t.DesiredState, t.Status.Err)
	}
	for svc := range snap.Services() {
		if u := svc.UpdateStatus; u != nil {
			show(svc.ID, "service %s: %s: %s", svc.Spec.Name, u.State, u.Message)
		}
	}
	for r := range snap.Releases() {
		show(r.ID, "release %d with %v: %s %s", r.Number, imagesOf(r.Services), r.State, r.Reason)
	}
}
