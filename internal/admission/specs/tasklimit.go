package specs

import (
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Every manager keeps every task in memory, also one that waits for a node. A number that is too large for the leader
// would crash one leader after the other. See docs/services.md, How many tasks.
const (
	// managerBytesPerTask is about twice what a leader needs for a task. The rest is for ended tasks and the machine.
	managerBytesPerTask = 8 << 10
	// A cluster may ask for baseTasks, and for tasksPerNode more with each node. That is far more than its nodes can
	// run, so a larger number is a typing error.
	baseTasks    = 200_000
	tasksPerNode = 1000
)

// CheckTaskLimit refuses a specification with which all services together would ask for more tasks than the cluster
// can hold. current is the service that is updated, or nil. A change that adds no tasks is never refused: a cluster may
// be over its limit, as after it has lost nodes, and must be able to go on.
func CheckTaskLimit(snap *cluster.Snapshot, spec swarm.ServiceSpec, current *cluster.Service) error {
	nodes := uint64(snap.Len(cluster.KindNode))
	total, before := TasksAskedFor(&spec, nodes), uint64(0)
	if current != nil {
		before = TasksAskedFor(&current.Spec, nodes)
	}
	if total <= before {
		return nil
	}
	for svc := range snap.Services() {
		if current == nil || svc.ID != current.ID {
			total += TasksAskedFor(&svc.Spec, nodes)
		}
	}
	const tooMany = "too many tasks: with service %s, all services together would have %d, "
	if limit := baseTasks + tasksPerNode*nodes; total > limit {
		return httpapi.FailedPreconditionf(tooMany+"and a cluster of this size is limited to %d; "+
			"use fewer replicas, or add nodes", spec.Name, total, limit)
	}
	if m := smallestManager(snap); m != nil {
		memory := m.Description.Resources.MemoryBytes
		if limit := uint64(memory / managerBytesPerTask); total > limit {
			return httpapi.FailedPreconditionf(tooMany+"and manager %s can hold %d in its %s of memory; "+
				"use fewer replicas, or give the managers more memory",
				spec.Name, total, m.Description.Hostname, limit, units.BytesSize(float64(memory)))
		}
	}
	return nil
}

// TasksAskedFor returns the number of a service's slots. The completed tasks of a job are kept, so they count. A global
// service counts for every node, whatever its constraints, and one with autoscaling for its maximum.
func TasksAskedFor(spec *swarm.ServiceSpec, nodes uint64) uint64 {
	switch m, policy := spec.Mode, settings.ScalingPolicyOf(spec); {
	case policy.On():
		return uint64(policy.Max)
	case m.Global != nil || m.GlobalJob != nil:
		return nodes
	case m.Replicated != nil && m.Replicated.Replicas != nil:
		return *m.Replicated.Replicas
	case m.ReplicatedJob != nil && m.ReplicatedJob.TotalCompletions != nil:
		return *m.ReplicatedJob.TotalCompletions
	}
	return 1
}

// smallestManager returns the manager with the least memory, or nil if none has reported its memory yet.
func smallestManager(snap *cluster.Snapshot) (smallest *cluster.Node) {
	for n := range snap.Nodes() {
		memory := n.Description.Resources.MemoryBytes
		if n.Spec.Role == swarm.NodeRoleManager && memory > 0 &&
			(smallest == nil || memory < smallest.Description.Resources.MemoryBytes) {
			smallest = n
		}
	}
	return smallest
}
