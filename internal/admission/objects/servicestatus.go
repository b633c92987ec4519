package objects

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
)

// ServiceStatus returns the counts that "service ls" shows: running and desired tasks. A global service wants a task on
// every suitable node. The orchestrator has created these tasks, so that they are counted here; tasks on nodes that
// have failed are not.
func ServiceStatus(snap *cluster.Snapshot, svc *cluster.Service) *swarm.ServiceStatus {
	if jobs.Is(svc.Spec.Mode) {
		return jobs.Status(snap, svc)
	}
	st := &swarm.ServiceStatus{}
	counted := make(map[string]bool) // a node has two wanted tasks while one replaces the other
	for t := range snap.TasksOfService(svc.ID) {
		up := !snap.Node(t.NodeID).Failed()
		if up && t.Wanted() && t.Status.State == swarm.TaskStateRunning {
			st.RunningTasks++
		}
		if svc.Spec.Mode.Global != nil && up && t.Wanted() && !counted[t.NodeID] {
			counted[t.NodeID] = true
			st.DesiredTasks++
		}
	}
	if m := svc.Spec.Mode.Replicated; m != nil && m.Replicas != nil {
		st.DesiredTasks = *m.Replicas
	}
	return st
}
