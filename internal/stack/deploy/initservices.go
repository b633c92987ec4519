package deploy

import (
	"context"
	"fmt"
	"maps"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// withInitLabel lets a service stay stopped if it turns out to be an init service, which runs once and exits with 0.
// The label is set only if all managers know it: an older leader would restart a task that the command counts as
// finished.
func (d *deployment) withInitLabel(ctx context.Context, spec swarm.ServiceSpec) (_ swarm.ServiceSpec, err error) {
	if !d.hasInitServices || !compose.MayBeInit(d.stack, d.key(spec.Name)) {
		return spec, nil
	}
	var tasks []swarm.Task
	old, isDeployed := d.deployed[spec.Name]
	if isDeployed {
		if tasks, err = tasklist.Get(ctx, d.env.Client(), "service", old.ID); err != nil {
			return spec, fmt.Errorf("cannot list the tasks of service %s: %w", spec.Name, err)
		}
	}
	spec.Labels = maps.Clone(spec.Labels) // has the label of the stack
	mayBeInit := !isLongRunning(old.Spec.Labels[cluster.LabelMaybeInit], tasks)
	spec.Labels[cluster.LabelMaybeInit] = strconv.FormatBool(mayBeInit)
	return spec, nil
}

// isLongRunning reports whether a service with this label and these tasks is known to be long-running, unlike an init
// service. A release that makes it exit is broken.
func isLongRunning(label string, tasks []swarm.Task) bool {
	runs := false
	for _, t := range tasks {
		if outcome.FinishedInit(&cluster.Task{Task: t}) {
			return false
		}
		// Without the label, as in 0.6, every exit is followed by a restart, and a worker may rely on that.
		isRestarted := label == "" && t.Status.State == swarm.TaskStateComplete && outcome.EndedEarly(t)
		runs = runs || isRestarted || t.Status.State == swarm.TaskStateRunning
	}
	return runs || label == "false"
}
