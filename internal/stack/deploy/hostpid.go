package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
)

// withholdHostPID ignores "pid: host", with a note, where applying it would get a service rejected, stopped or moved.
// Versions before 0.7 always ignore the key, and their files must keep working.
func (d *deployment) withholdHostPID(ctx context.Context) error {
	for _, spec := range d.specs.Services {
		c, old := spec.TaskTemplate.ContainerSpec, d.deployed[spec.Name]
		if !cluster.HasHostPID(c) || cluster.HasHostPID(old.Spec.TaskTemplate.ContainerSpec) {
			continue
		}
		response, err := daemonclient.Check(ctx, d.env.Client(), api.CheckRequest{})
		if err != nil && !apierror.NoSuchRoute.Caused(err) {
			return fmt.Errorf("cannot check whether the nodes allow pid: host: %w", err)
		}
		var tasks []swarm.Task
		if old.ID != "" {
			if tasks, err = tasklist.Get(ctx, d.env.Client(), "service", old.ID, "desired-state", "running"); err != nil {
				return fmt.Errorf("cannot list the tasks of service %s: %w", spec.Name, err)
			}
		}
		if why := hostPIDObstacle(response.HostPID, old.ID != "", tasks); why != "" {
			delete(c.Labels, cluster.LabelPID)
			d.note(spec, "pid", "ignored: "+why)
		}
	}
	return nil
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
