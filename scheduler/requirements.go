package scheduler

import (
	"math"
	"math/bits"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// requirements is what a task needs of its node. It is computed once for a group.
type requirements struct {
	*rules
	serviceID string
	service   *taskCounts // nil if it has no active task
	eligible  *eligibleNodes
	spec      *swarm.TaskSpec

	// limits has bit i set if filters[i] applies and has a capacity. A slice would cost each group an allocation.
	limits        uint32
	pack          bool // nodes are ranked by the strategy Pack
	resources     bool // the task reserves something
	cpu, mem      int64
	generic       []genericRequest
	gpus          int64 // see genericOn
	unsatisfiable bool  // no node can satisfy the request for generic resources
	ports         []hostPort
	max           int64 // limit per node, 0 for none
	// need is the estimate of the memory filter, 0 for none. exempt takes one task even without room, and may be nil.
	need   int64
	exempt *node
	memory *cluster.Memory
	// holder is the user of the booked host ports.
	holder portHolder
	// key identifies the group in Accounts.pending.
	key pendingKey
}

func (a *Accounts) requirementsOf(t *cluster.Task) *requirements {
	d := &requirements{
		serviceID: t.ServiceID, service: a.services[t.ServiceID], eligible: a.eligibleFor(t), spec: &t.Spec,
		holder: portHolder{service: t.ServiceAnnotations.Name}, pack: a.strategy.Packs(t),
		exempt: a.vacated, memory: a.memory,
	}
	if !a.ignoresMemory {
		d.need = a.memory.Need(t)
	}
	d.rules = &d.eligible.rules
	d.key = pendingKey{versionOf(t), d.eligible.key}
	if r := reservations(t); r != nil && reservesAnything(r) {
		d.resources, d.cpu, d.mem = true, r.NanoCPUs, r.MemoryBytes
		d.generic, d.unsatisfiable = genericRequests(r.GenericResources)
	}
	if d.gpus = cluster.GPUCount(t.Spec.ContainerSpec); d.gpus > 0 {
		d.resources = true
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
	for i := range filters {
		if f := &filters[i]; f.capacity != nil && f.applies(d) {
			d.limits |= 1 << i
		}
	}
	if d.need > 0 && d.exempt == nil && a.isFirst(d) {
		d.exempt = a.lastResort(d) // a service's first replica always starts
	}
	return d
}

func reservesAnything(r *swarm.Resources) bool {
	return r.NanoCPUs != 0 || r.MemoryBytes != 0 || len(r.GenericResources) > 0
}

// equal reports whether both need the same of a node.
func (d *requirements) equal(o *requirements) bool {
	if d.cpu != o.cpu || d.mem != o.mem || d.gpus != o.gpus || d.resources != o.resources {
		return false
	}
	if d.unsatisfiable != o.unsatisfiable || d.max != o.max || d.need != o.need || d.exempt != o.exempt {
		return false
	}
	return slices.Equal(d.generic, o.generic) && slices.Equal(d.ports, o.ports)
}

// firstFailed returns the first filter that the node fails, filterNone if it passes all.
func (d *requirements) firstFailed(nd *node) Filter {
	cached := d.eligible.positions[nd.num].fails
	room, limitedBy := d.capacity(nd, d.service.count(nd.num))
	if room > 0 {
		return cached
	}
	for i := 0; ; i++ { // whichever of the two is listed first
		if id := filters[i].id; id == cached || id == limitedBy {
			return id
		}
	}
}

// capacity returns how many tasks the node can take now, by the filters that have a capacity, and the first of them
// that fails for one more. So a group checks each node once.
func (d *requirements) capacity(nd *node, serviceTasks int32) (int32, Filter) {
	room, first := int64(unlimited), filterNone
	for rest := d.limits; rest != 0; rest &= rest - 1 {
		f := &filters[bits.TrailingZeros32(rest)]
		if n := max(f.capacity(d, nd, serviceTasks), 0); n < room {
			room, first = n, f.id
		}
	}
	return int32(room), first
}
