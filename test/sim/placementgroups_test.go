package sim

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// groupLabels returns the labels that make services 0 and 3 a placement group in every third seed.
func (w *world) groupLabels(service int) map[string]string {
	if w.seed%3 != 0 || service != 0 && service != 3 {
		return nil
	}
	return map[string]string{cluster.LabelPlacementGroup: `{"Name":"pair"}`}
}

// checkGroup: a plan leaves the wanted tasks of a placement group on one working node (I14). A stored state may have
// them on two, if a node has become available again since the last plan.
func (c *invariants) checkGroup(snap *cluster.Snapshot) {
	if c.w.groupLabels(0) == nil {
		return
	}
	changed := make(map[string]bool)
	for _, change := range orchestrator.Next(snap, time.Now(), cluster.SeededIDs(1)).Changes {
		changed[change.ID] = true
	}
	nodes := make(map[string]string)
	for t := range snap.Tasks() {
		n := snap.Node(t.NodeID)
		isWorking := n != nil && n.Status.State != swarm.NodeStateDown && !n.EngineGone() &&
			n.Spec.Availability != swarm.NodeAvailabilityDrain
		isMember := t.ServiceAnnotations.Labels[cluster.LabelPlacementGroup] != ""
		if isMember && isWorking && t.Wanted() && t.Live() && !changed[t.ID] {
			nodes[n.ID] = t.FullName()
		}
	}
	if len(nodes) > 1 {
		c.w.violation("I14: the placement group is split at index %d: %v", snap.Index(), nodes)
	}
}
