package deploy

import (
	"context"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// "pid: host" is refused before any change where applying it would get a service rejected, stopped or moved.

func (f *facts) beginsHostPID(spec swarm.ServiceSpec) bool {
	old := f.deployed[spec.Name].Spec
	return cluster.HasHostPID(spec.TaskTemplate.ContainerSpec) && !cluster.HasHostPID(old.TaskTemplate.ContainerSpec)
}

func (d *deployment) readHostPIDTasks(ctx context.Context) error {
	return d.readTasks(ctx, d.beginsHostPID)
}

func (p *planner) checkHostPID() {
	isStopped := func(t swarm.Task) bool { return t.DesiredState != swarm.TaskStateRunning }
	for _, spec := range p.declared {
		if !p.beginsHostPID(spec) {
			continue
		}
		id := p.deployed[spec.Name].ID
		tasks := slices.DeleteFunc(slices.Clone(p.tasks[id]), isStopped)
		if why := hostPIDObstacle(p.leader.HostPID, id != "", tasks); why != "" {
			p.refuseKey(why, "services", p.key(spec.Name), "pid")
		}
	}
}

// hostPIDObstacle returns why a service with these tasks does not get "pid: host", or "". A new service gets it even if
// no node allows it, and then waits like a privileged one.
func hostPIDObstacle(support api.HostPID, deployed bool, tasks []swarm.Task) string {
	wouldMove := func(t swarm.Task) bool { return t.NodeID != "" && !slices.Contains(support.Nodes, t.NodeID) }
	switch {
	case support.Denied:
		return "deploy keys may not use the host's PID namespace; ask an administrator to deploy the stack"
	case deployed && (len(support.Nodes) == 0 || slices.ContainsFunc(tasks, wouldMove)):
		return "each node that runs the service must allow it; " +
			"run 'miniswarm node update --allow privileged NODE', and deploy again"
	}
	return ""
}
