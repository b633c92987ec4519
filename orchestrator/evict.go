package orchestrator

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// evict rejects the tasks that may no longer run on a node that has changed: the node no longer meets the constraints,
// has too few resources (swarm-semantics.md, 4.9), or runs without a data plane that the task needs. If resources are
// short, the oldest tasks stay. In Swarm it is left to chance which tasks stay. evict returns the rejected tasks.
func evict(tx *draft, n *node, services map[string]*service) (rejected []*cluster.Task) {
	var tasks []*cluster.Task
	for t := range tx.snap.TasksOfNode(n.id) {
		t = tx.planned(t)
		if t == nil || !t.Wanted() || !t.Live() {
			continue
		}
		if hasNodeRequirements(t, n, services[t.ServiceID]) {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *cluster.Task) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	capacity := n.obj.Description.Resources
	// A node that has not reported its resources yet keeps its tasks.
	known := capacity.NanoCPUs != 0 || capacity.MemoryBytes != 0
	cpu, mem := capacity.NanoCPUs, capacity.MemoryBytes
	generic := countGeneric(capacity.GenericResources)
	for _, t := range tasks {
		s := services[t.ServiceID]
		if s == nil || s.obj == nil {
			continue
		}
		why, status := "", "assigned node no longer meets constraints" // Swarm's text
		// Constraints that were added to the service later are applied by its update, slot by slot.
		if !tx.meetsConstraints(s.obj.ForSlot(t.Slot), n) && !meetsOwnConstraints(tx, t, n) {
			why = "no longer meets the constraints"
			status += ": the task needs a node with " + strings.Join(t.Spec.Placement.Constraints, " and ")
		} else if !hasDataPlaneFor(tx, n, t.ServiceAnnotations.Labels, t.Spec.Networks, t.Endpoint) {
			why = "no longer serves published ports and overlay networks, which the task needs; " +
				"'miniswarm doctor --all' says why"
			status = "assigned node " + why
		} else if awaitsResourcesOf(t, tx.task(t.Replaces)) {
			continue // the task gets its resources when the old one stops
		} else if known {
			if why = takeResources(t, &cpu, &mem, generic); why != "" {
				status += ": it " + why
			}
		}
		if why == "" {
			continue
		}
		tx.setStatus(t, swarm.TaskStateRejected, statuscode.Evicted.Text(), status)
		tx.setCause(t, cluster.CauseEvicted)
		tx.recordFor(Reject, s, t.ID, fmt.Sprintf("node %s %s", hostname(n), why))
		rejected = append(rejected, t)
	}
	return rejected
}

// awaitsResourcesOf reports whether t is held back to take over what old still has on their node. old may be nil.
func awaitsResourcesOf(t, old *cluster.Task) bool {
	if old == nil || !old.Wanted() {
		return false
	}
	return waitsFor(t, old) && inherits(t, old)
}

// hasNodeRequirements reports whether the task needs anything of its node that the node may lose.
func hasNodeRequirements(t *cluster.Task, n *node, s *service) bool {
	if n.obj.NoDataPlane {
		return true
	}
	hasReservations := t.Spec.Resources != nil && t.Spec.Resources.Reservations != nil
	if hasReservations || len(t.GenericResources) > 0 {
		return true
	}
	return s != nil && s.obj != nil && s.obj.Spec.TaskTemplate.Placement != nil
}

// countGeneric counts generic resources: named ones one by one, the others by kind.
func countGeneric(list []swarm.GenericResource) map[swarm.NamedGenericResource]int64 {
	left := make(map[swarm.NamedGenericResource]int64)
	for _, r := range list {
		if r.NamedResourceSpec != nil {
			left[*r.NamedResourceSpec]++
		}
		if d := r.DiscreteResourceSpec; d != nil {
			left[swarm.NamedGenericResource{Kind: d.Kind}] += d.Value
		}
	}
	return left
}

// takeResources subtracts the task's reservations from what is left of a node. If the node has too little, it subtracts
// nothing and returns what is missing.
func takeResources(t *cluster.Task, cpu, mem *int64, generic map[swarm.NamedGenericResource]int64) string {
	var want swarm.Resources
	if r := t.Spec.Resources; r != nil && r.Reservations != nil {
		want = *r.Reservations
	}
	need := countGeneric(t.GenericResources)
	switch {
	case want.NanoCPUs > *cpu:
		return "now reports fewer CPUs than its tasks have reserved"
	case want.MemoryBytes > *mem:
		return "now reports less memory than its tasks have reserved"
	}
	var missing []string
	for r, n := range need {
		if generic[r] < n {
			missing = append(missing, r.Kind+"="+cmp.Or(r.Value, strconv.FormatInt(n, 10)))
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		return "no longer has the generic resources that the task reserved (" + strings.Join(missing, ", ") +
			"); the service needs a node that offers them"
	}
	*cpu -= want.NanoCPUs
	*mem -= want.MemoryBytes
	for r, n := range need {
		generic[r] -= n
	}
	return ""
}

// meetsOwnConstraints reports whether the node meets the constraints that the task was created with.
func meetsOwnConstraints(tx *draft, t *cluster.Task, n *node) bool {
	p := t.Spec.Placement
	return p == nil || tx.accounts.MeetsConstraints(p.Constraints, n.obj)
}
