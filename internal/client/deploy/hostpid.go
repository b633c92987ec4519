package deploy

import (
	"context"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// "pid: host" is ignored, with a note, where applying it would get a service rejected, stopped or moved. Versions
// before 0.7 always ignore the key, and their files must keep working.

func (f *facts) beginsHostPID(spec swarm.ServiceSpec) bool {
	old := f.deployed[spec.Name].Spec
	return cluster.HasHostPID(spec.TaskTemplate.ContainerSpec) && !cluster.HasHostPID(old.TaskTemplate.ContainerSpec)
}

func (d *deployment) readHostPIDTasks(ctx context.Context) error {
	return d.readTasks(ctx, d.beginsHostPID)
}

// whyHostPIDIsIgnored returns "" if the service gets what its file says.
func (f *facts) whyHostPIDIsIgnored(spec swarm.ServiceSpec) string {
	if !f.beginsHostPID(spec) {
		return ""
	}
	id := f.deployed[spec.Name].ID
	isStopped := func(t swarm.Task) bool { return t.DesiredState != swarm.TaskStateRunning }
	return hostPIDObstacle(f.leader.HostPID, id != "", slices.DeleteFunc(slices.Clone(f.tasks[id]), isStopped))
}

func (f *facts) withoutIgnoredHostPID(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if f.whyHostPIDIsIgnored(spec) != "" {
		c := *spec.TaskTemplate.ContainerSpec
		c.Labels = maps.Clone(c.Labels)
		delete(c.Labels, cluster.LabelPID)
		spec.TaskTemplate.ContainerSpec = &c
	}
	return spec
}

func (p *planner) noteHostPID() {
	for _, spec := range p.declared {
		if why := p.whyHostPIDIsIgnored(spec); why != "" {
			p.note(spec, "pid", "ignored: "+why)
		}
	}
}

// hostPIDObstacle returns why a service with these tasks does not get "pid: host", or "". A new service gets it even if
// no node allows it, and then waits like a privileged one.
func hostPIDObstacle(support *api.HostPID, deployed bool, tasks []swarm.Task) string {
	wouldMove := func(t swarm.Task) bool { return t.NodeID != "" && !slices.Contains(support.Nodes, t.NodeID) }
	switch {
	case support == nil:
		return "it needs miniswarm 0.7 or later on every manager; upgrade them, and deploy again"
	case support.Denied:
		return "deploy keys may not use the host's PID namespace; ask an administrator to deploy the stack"
	case deployed && (len(support.Nodes) == 0 || slices.ContainsFunc(tasks, wouldMove)):
		return "each node that runs the service needs miniswarm 0.7 or later and must allow it; " +
			"run 'miniswarm node update --allow privileged NODE', and deploy again"
	}
	return ""
}
