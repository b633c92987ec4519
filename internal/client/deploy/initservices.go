package deploy

import (
	"maps"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// mayBeInit reports whether a service gets the label of withInitLabel.
func (f *facts) mayBeInit(spec swarm.ServiceSpec) bool {
	return compose.MayBeInit(f.stack, f.key(spec.Name))
}

// withInitLabel lets a service stay stopped if it turns out to be an init service, which runs once and exits with 0.
func (f *facts) withInitLabel(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if !f.mayBeInit(spec) {
		return spec
	}
	old := f.deployed[spec.Name]
	spec.Labels = maps.Clone(spec.Labels) // has the label of the stack
	mayExit := !isLongRunning(old.Spec.Labels[cluster.LabelMaybeInit], f.tasks[old.ID])
	spec.Labels[cluster.LabelMaybeInit] = strconv.FormatBool(mayExit)
	return spec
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
