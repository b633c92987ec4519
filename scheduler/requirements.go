package scheduler

import (
	"math"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file has the filters that depend on what a node already runs: resources, host ports and replicas per node. They
// yield a capacity, so a group of identical tasks checks each node once. The results of the static filters, such as
// constraints, are cached in eligibleNodes (eligible.go).

// requirements is what a task needs of its node. It is computed once for a group.
type requirements struct {
	serviceID string
	service   *taskCounts // nil if it has no active task
	eligible  *eligibleNodes
	spec      *swarm.TaskSpec // for explanations

	pack          bool // nodes are ranked by the strategy Pack
	resources     bool // the task reserves something
	cpu, mem      int64
	generic       []genericRequest
	unsatisfiable bool // no node can satisfy the request for generic resources
	ports         []hostPort
	max           int64 // limit per node, 0 for none
	// holder is the user of the booked host ports.
	holder portHolder
	// key identifies the group in Accounts.pending.
	key pendingKey
}

func (a *Accounts) requirementsOf(t *cluster.Task) *requirements {
	d := &requirements{
		serviceID: t.ServiceID, service: a.services[t.ServiceID], eligible: a.eligibleFor(t), spec: &t.Spec,
		holder: portHolder{service: t.ServiceAnnotations.Name}, pack: a.strategy.Packs(t),
	}
	d.key = pendingKey{versionOf(t), d.eligible.key}
	if r := reservations(t); r != nil && reservesAnything(r) {
		d.resources, d.cpu, d.mem = true, r.NanoCPUs, r.MemoryBytes
		d.generic, d.unsatisfiable = genericRequests(r.GenericResources)
	}
	if t.Endpoint != nil {
		for _, p := range t.Endpoint.Ports {
			if hp, ok := publishedOnHost(p); ok {
				d.ports = append(d.ports, hp)
			}
		}
	}
	if p := t.Spec.Placement; p != nil && p.MaxReplicas > 0 {
		d.max = int64(min(p.MaxReplicas, math.MaxInt32))
	}
	return d
}

func reservesAnything(r *swarm.Resources) bool {
	return r.NanoCPUs != 0 || r.MemoryBytes != 0 || len(r.GenericResources) > 0
}

// equal reports whether both need the same of a node.
func (d *requirements) equal(o *requirements) bool {
	if d.cpu != o.cpu || d.mem != o.mem || d.resources != o.resources {
		return false
	}
	if d.unsatisfiable != o.unsatisfiable || d.max != o.max {
		return false
	}
	return slices.Equal(d.generic, o.generic) && slices.Equal(d.ports, o.ports)
}

// firstFailed returns the first filter that the node fails, filterNone if it passes all.
func (d *requirements) firstFailed(nd *node) Filter {
	if !nd.ready {
		return FilterReady
	}
	room, first := d.capacity(nd, d.service.count(nd.num))
	if room > 0 {
		first = filterNone
	}
	// The filters that eligibleNodes has checked are between resource and host port.
	if static := d.eligible.positions[nd.num].static; static != filterNone && first != FilterResource {
		return static
	}
	return first
}

// capacity returns how many tasks the node can take now, by the filters that depend on what it already runs, and which
// of these filters fails for one more.
func (d *requirements) capacity(nd *node, serviceTasks int32) (int32, Filter) {
	room, first := int64(unlimited), filterNone
	limit := func(f Filter, n int64) {
		if n = max(n, 0); n < room {
			room, first = n, f
		}
	}
	if d.resources {
		limit(FilterResource, timesFitting(nd.cpu-nd.usedCPU, d.cpu))
		limit(FilterResource, timesFitting(nd.mem-nd.usedMem, d.mem))
		for _, q := range d.generic {
			left := nd.generic[q.kind].left()
			if left == 0 {
				left = -1 // as in Swarm, a request for 0 fails too if none is free
			}
			limit(FilterResource, timesFitting(left, q.n))
		}
		if d.unsatisfiable {
			limit(FilterResource, 0)
		}
	}
	if len(d.ports) > 0 {
		limit(FilterHostPort, 1)
		for _, p := range d.ports {
			if len(nd.ports[p]) > 0 {
				limit(FilterHostPort, 0)
			}
		}
	}
	if d.max > 0 {
		limit(FilterMaxReplicas, d.max-int64(serviceTasks))
	}
	return int32(room), first
}

// unlimited stands for any number of tasks.
const unlimited = math.MaxInt32

// timesFitting returns how often need fits into free. If more is taken than exists, nothing fits, not even a task that
// needs 0: Swarm assigns no task with reservations to an overcommitted node.
func timesFitting(free, need int64) int64 {
	switch {
	case free < 0:
		return 0
	case need <= 0:
		return unlimited
	}
	return free / need
}
