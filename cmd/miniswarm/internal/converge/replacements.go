package converge

import (
	"context"
	"slices"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/internal/statuscode"
)

// Replacements waits until some slots of a service run on other nodes, or are not to run any more.
func (w Waiter) Replacements(ctx context.Context, node, service string, slots []int) error {
	monitor := newServiceMonitor(ctx)
	err := Poll(ctx, func() (bool, error) {
		svc, _, err := w.Client.ServiceInspectWithRaw(ctx, service, swarm.ServiceInspectOptions{})
		if err != nil {
			return false, err
		}
		tasks, err := tasklist.Get(ctx, w.Client, "service", service)
		if err != nil {
			return false, err
		}
		tasks = slices.DeleteFunc(tasks, func(t swarm.Task) bool { return !slices.Contains(slots, t.Slot) })
		moving := func(t swarm.Task) bool {
			if statuscode.WaitsForVolume.In(t.Status.Err) {
				return false // the replica stays with its volume
			}
			wanted := t.DesiredState != swarm.TaskStateShutdown && t.DesiredState != swarm.TaskStateRemove
			arrived := t.Status.State == swarm.TaskStateRunning && t.NodeID != node
			return tasklist.HasFailed(t) && t.JobIteration == nil ||
				wanted && !arrived && !tasklist.HasEnded(t.Status.State)
		}
		if !slices.ContainsFunc(tasklist.NewestBySlot(tasks), moving) {
			return true, nil
		}
		return false, monitor.check(ctx, w, svc, tasks)
	})
	if cerrdefs.IsNotFound(err) {
		return nil // the service was removed meanwhile
	}
	return monitor.explain(ctx, w.Client, service, err)
}
