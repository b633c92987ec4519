package docker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// The container of an ended task stays for its log and files, so 'docker start' or the second half of 'docker restart'
// can revive it. It cannot be adopted, because a task's state never goes back and its replacement may run anywhere.
// The same goes for a container that a tool such as Watchtower has recreated with the same name and labels.

// Runs asks the engine whether the container runs. The engine responds only after a start that is in progress. Runs may
// be called at any time.
func (c *Controller) Runs(ctx context.Context) (bool, error) {
	id, err := c.findRunning(ctx)
	return id != "", err
}

// findRunning returns the id of a running container of the task: its own, or one that has taken its name and labels.
// Unlike inspect, it leaves the task's last status alone.
func (c *Controller) findRunning(ctx context.Context) (id string, err error) {
	st, _ := c.Status()
	for _, ref := range []string{c.task.FullName(), st.ContainerID} { // its own may have been renamed
		if ref == "" {
			continue
		}
		have, err := c.rt.Engine.Inspect(ctx, ref)
		switch {
		case isMissingObject(err):
		case err != nil:
			return "", err
		case have.State.Running && have.Config.Labels[engineclient.LabelTaskID] == c.task.ID:
			return have.ID, nil
		case have.ID == st.ContainerID:
			return "", nil
		}
	}
	return "", nil
}

// KeepStopped kills the container of an ended task whenever it runs. It returns when ctx ends or the engine fails, and
// may run beside the steps.
//
// There is no grace period. The container has just started and gets no traffic, but may be a volume's second writer.
// A program that has no signal handler yet would use up the whole period.
func (c *Controller) KeepStopped(ctx context.Context) error {
	sub := c.rt.Watcher.Subscribe(c.task.ID)
	defer sub.Close()
	for {
		if err := c.rt.Presence.during(ctx, c.killIfRunning); err != nil {
			return err
		}
		select {
		case <-sub.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (c *Controller) killIfRunning(ctx context.Context) error {
	id, err := c.findRunning(ctx)
	if id == "" {
		return err
	}
	if err := c.rt.Engine.Stop(ctx, id, new(time.Duration(0))); err != nil {
		return err
	}
	c.log.Warn("killed restarted container of ended task", "container", id,
		"todo", "use 'miniswarm service restart' instead of 'docker start' or 'docker restart'")
	return nil
}

// RunningContainers returns the running containers of a node's tasks, whatever the state of those tasks.
func RunningContainers(ctx context.Context, e engineclient.Engine, nodeID string) ([]container.Summary, error) {
	list, err := e.List(ctx, engineclient.LabelNodeID, nodeID)
	if err != nil {
		return nil, fmt.Errorf("list containers of this node: %w", err)
	}
	return slices.DeleteFunc(list, func(c container.Summary) bool { return !runsTask(c) }), nil
}
