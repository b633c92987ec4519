package docker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// ErrVolumeInUse matches errors that mean that a container from [Leftovers] has a volume of the task. Repeat the step.
var ErrVolumeInUse = errors.New("old container has its volume")

// Leftovers returns the running containers of tasks that this machine had as another node than nodeID, which may be
// empty. They remain when a node loses its state directory, and no agent stops them.
func Leftovers(ctx context.Context, e engineclient.Engine, nodeID string) ([]container.Summary, error) {
	list, err := e.List(ctx, engineclient.LabelTask, "")
	if err != nil {
		return nil, fmt.Errorf("list the containers of tasks: %w", err)
	}
	list = slices.DeleteFunc(list, func(c container.Summary) bool { return !ofOtherNode(c, nodeID) })
	if len(list) == 0 {
		return nil, nil
	}
	info, err := e.Info(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask whether the Docker Engine is part of a Docker Swarm: %w", err)
	}
	return slices.DeleteFunc(list, func(c container.Summary) bool { return ofDockerSwarm(c, info.Swarm) }), nil
}

// ofOtherNode reports whether a container runs a task of another node.
func ofOtherNode(c container.Summary, nodeID string) bool {
	owner := c.Labels[engineclient.LabelNodeID]
	return owner != "" && owner != nodeID && runsTask(c)
}

// runsTask reports whether a container runs, and was created for a task.
func runsTask(c container.Summary) bool {
	hasProcesses := c.State == container.StateRunning || c.State == container.StatePaused
	return hasProcesses && HasTaskName(c)
}

// HasTaskName reports whether a container has the name of the task in its labels. The labels alone prove nothing,
// because 'docker commit' passes them on to an image and its containers.
func HasTaskName(c container.Summary) bool {
	return slices.Contains(c.Names, "/"+c.Labels[engineclient.LabelTaskName])
}

// ofDockerSwarm reports whether a task's container may belong to the engine's own swarm, whose labels are the same. An
// engine that is locked or still starting does not tell its node id.
func ofDockerSwarm(c container.Summary, engine swarm.Info) bool {
	if engine.NodeID != "" {
		return c.Labels[engineclient.LabelNodeID] == engine.NodeID
	}
	return engine.LocalNodeState != "" && engine.LocalNodeState != swarm.LocalNodeStateInactive
}

// checkVolumesAreFree keeps a task from becoming the second writer of a volume.
func (l *launch) checkVolumesAreFree(ctx context.Context) error {
	x, err := expand(l.task, l.node)
	volumes := slices.DeleteFunc(slices.Clone(x.mounts), func(m mount.Mount) bool {
		return m.Type != mount.TypeVolume || m.Source == ""
	})
	if len(volumes) == 0 {
		return err
	}
	left, err := Leftovers(ctx, l.rt.Engine, l.node.ID)
	for _, old := range left {
		for _, has := range old.Mounts {
			if slices.ContainsFunc(volumes, func(m mount.Mount) bool { return m.Source == has.Name }) {
				return fmt.Errorf("%w %s (see 'miniswarm doctor'): %s is left from this machine's earlier membership "+
					"in a cluster, and still runs; the task starts after "+
					"'docker stop %.12[4]s && docker rm %.12[4]s' on %[5]s",
					ErrVolumeInUse, has.Name, old.Labels[engineclient.LabelTaskName], old.ID, l.node.Description.Hostname)
			}
		}
	}
	return err
}
