package admit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file enforces a deploy key's quotas for replicas and reservations, and restricts its placement constraints.

// maxObjects limits each kind of object in a stack, because all managers keep them in memory.
const maxObjects = 200

func tooMany(field, kind, stack string) *denial {
	return &denial{field, fmt.Sprintf("stack %s has %d %ss already", stack, maxObjects, kind),
		"use those, or " + deployIt}
}

func (az *authorizer) objectLimit(created cluster.Object) *denial {
	n := 0
	for o := range az.snap.Objects(created.Kind()) {
		if StackOf(o) == StackOf(created) {
			n++
		}
	}
	if n < maxObjects {
		return nil
	}
	return tooMany("Name", created.Kind().String(), StackOf(created))
}

// total adds up what the services of a stack ask for, before and after the transaction. each is the amount of one task.
func (az *authorizer) total(stack string, each func(*swarm.TaskSpec) float64) (before, after float64) {
	nodes := uint64(az.snap.Len(cluster.KindNode))
	of := func(spec *swarm.ServiceSpec) float64 {
		return float64(specs.TasksAskedFor(spec, nodes)) * each(&spec.TaskTemplate)
	}
	amount := func(o cluster.Object) float64 {
		if t, ok := o.(*cluster.Task); ok && StackOf(t) == stack && !cluster.Terminal(t.Status.State) {
			return each(&t.Spec) // a one-off task
		}
		svc, ok := o.(*cluster.Service)
		if !ok || StackOf(svc) != stack {
			return 0
		}
		update := cmp.Or(svc.Spec.UpdateConfig, &swarm.UpdateConfig{})
		if svc.PreviousSpec != nil && update.FailureAction == swarm.UpdateFailureActionRollback {
			return max(of(&svc.Spec), of(svc.PreviousSpec)) // the leader may roll back automatically
		}
		return of(&svc.Spec)
	}
	for svc := range az.snap.Services() {
		before += amount(svc)
	}
	for t := range az.snap.OneOffs("") {
		before += amount(t)
	}
	after = before
	for _, c := range az.changes {
		after += amount(c.Object) - amount(az.snap.Object(c.Kind, c.ID))
	}
	return before, after
}

// replicaLimit refuses to raise the tasks of a stack above the grant's limit.
func (az *authorizer) replicaLimit(stack string) *denial {
	before, after := az.total(stack, func(*swarm.TaskSpec) float64 { return 1 })
	if after <= max(before, float64(az.grant.MaxReplicas)) {
		return nil
	}
	return &denial{"Mode", fmt.Sprintf("stack %s would have up to %.0f replicas, and the key's limit is %d",
		stack, after, az.grant.MaxReplicas), grantIt + grants.Command(az.grant, cluster.Grant{MaxReplicas: uint64(after)})}
}

// reservationLimit leaves half of the cluster to others, whose tasks would otherwise find no node.
func (az *authorizer) reservationLimit(stack string) *denial {
	for _, limited := range []struct {
		field string
		of    func(swarm.Resources) int64
	}{
		{"NanoCPUs", func(r swarm.Resources) int64 { return r.NanoCPUs }},
		{"MemoryBytes", func(r swarm.Resources) int64 { return r.MemoryBytes }},
	} {
		var all float64
		for n := range az.snap.Nodes() {
			all += float64(limited.of(n.Description.Resources))
		}
		before, after := az.total(stack, func(t *swarm.TaskSpec) float64 {
			reserved := cmp.Or(cmp.Or(t.Resources, &swarm.ResourceRequirements{}).Reservations, &swarm.Resources{})
			return float64(max(limited.of(*reserved), 0))
		})
		if after > max(before, all/2) {
			return &denial{"TaskTemplate.Resources.Reservations." + limited.field,
				"stack " + stack + " would reserve more than half of the cluster", "reserve less, or " + deployOnce}
		}
	}
	return nil
}

// sharers checks the constraints that a service takes from those that share its volumes.
func (az *authorizer) sharers(stack string, spec *swarm.ServiceSpec) *denial {
	text := spec.Labels[volumeplace.LabelSharers]
	sameSharers := func(s *swarm.ServiceSpec) bool { return s.Labels[volumeplace.LabelSharers] == text }
	if text == "" || az.stackHasUsed(stack, sameSharers) {
		return nil
	}
	var lists [][]string
	_ = json.Unmarshal([]byte(text), &lists) // the scheduler reads it in the same way
	for _, list := range lists {
		if f := az.placement(stack, &swarm.Placement{Constraints: list}); f != nil {
			return f
		}
	}
	return nil
}

// placementGroup checks the node that the label of a group names like a constraint.
func (az *authorizer) placementGroup(stack string, spec *swarm.ServiceSpec) *denial {
	node := volumeplace.ParseGroup(spec.Labels).Node
	namesNode := func(s *swarm.ServiceSpec) bool { return volumeplace.ParseGroup(s.Labels).Node == node }
	if node == "" || az.stackHasUsed(stack, namesNode) {
		return nil
	}
	return az.placement(stack, &swarm.Placement{Constraints: []string{"node.id==" + node}})
}

// placement refuses new constraints that choose managers although there are workers.
func (az *authorizer) placement(stack string, p *swarm.Placement) *denial {
	if p == nil || az.stackHasUsed(stack, func(spec *swarm.ServiceSpec) bool {
		return slices.Equal(cmp.Or(spec.TaskTemplate.Placement, &swarm.Placement{}).Constraints, p.Constraints)
	}) {
		return nil
	}
	constraints, _ := scheduler.ParseConstraints(p.Constraints) // the checks of all specs refuse invalid ones
	var hasWorkers, fitsManager bool
	for n := range az.snap.Nodes() {
		fits := !slices.ContainsFunc(constraints, func(c scheduler.Constraint) bool { return !c.Matches(n) })
		if n.Spec.Role != swarm.NodeRoleWorker {
			fitsManager = fitsManager || fits
		} else if hasWorkers = true; fits {
			return nil
		}
	}
	if !hasWorkers || !fitsManager {
		return nil
	}
	return &denial{"TaskTemplate.Placement.Constraints", "only managers meet them", "allow a worker, or " + deployOnce}
}
