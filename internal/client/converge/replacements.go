package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// ErrStranded says that a replica cannot leave a node that has its volume.
var ErrStranded = errors.New("a replica is stranded")

// Replacements is the wait of a node's drain. It waits until some slots of a service run on other nodes, or are not to
// run any more. It returns [ErrStranded] if the only slots left are those that wait for their volumes.
func (w Waiter) Replacements(ctx context.Context, node, service string, slots []int) error {
	monitor := &serviceMonitor{began: time.Now()}
	w.Since = w.ClusterTime(ctx)
	var stranded error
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
		stranded = nil
		moving := func(t swarm.Task) bool {
			if statuscode.WaitsForVolume.In(t.Status.Err) {
				stranded = fmt.Errorf("%w: %s %s", ErrStranded, tasklist.Name(svc.Spec.Name, t), t.Status.Err)
				return false
			}
			wanted := t.DesiredState != swarm.TaskStateShutdown && t.DesiredState != swarm.TaskStateRemove
			arrived := t.Status.State == swarm.TaskStateRunning && t.NodeID != node
			return outcome.HasFailed(t) && t.JobIteration == nil ||
				wanted && !arrived && !tasklist.HasEnded(t.Status.State)
		}
		if !slices.ContainsFunc(outcome.NewestBySlot(tasks), moving) {
			return true, nil
		}
		monitor.recordFailures(svc, tasks)
		svc.UpdateStatus = nil // a drain also moves the replicas of a paused update
		w.ShowStops(ctx)
		w.progress(monitor.explainLongWait(ctx, &w, state{service: svc, tasks: tasks}))
		return false, w.evaluate(ctx, svc, tasks).Err()
	})
	if err == nil {
		return stranded
	}
	if cerrdefs.IsNotFound(err) {
		return nil // the service was removed meanwhile
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx) // err may blame the daemon for the request that was interrupted
	}
	return monitor.explain(ctx, w, service, err)
}
