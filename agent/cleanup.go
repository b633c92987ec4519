package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
)

// This file garbage-collects what removed tasks leave on the node: containers, secrets and configs, /etc/hosts files,
// and uploaded project files. Nothing is removed before the leader has sent a complete list of the node's tasks.

const (
	minCleanupRetry = time.Second
	maxCleanupRetry = 30 * time.Second
)

// cleaner removes what has this node's label and is no longer needed: containers of tasks that are not assigned to this
// node, their files, and networks.
type cleaner struct {
	nodeID string
	engine engineclient.Engine
	// networks is nil if the data plane removes the engine's networks.
	networks *docker.Networks
	// local has the networks that no data plane removes.
	local *docker.Networks
	// files is nil if tasks have no files.
	files    *docker.Files
	hosts    *docker.Files
	project  *projectmounts.Store
	replicas *replicastore.Store // may be nil
	// known returns the ids of the node's tasks and networks. ok is false until they are completely known.
	known func() (tasks, networks map[string]bool, ok bool)
	log   *slog.Logger
	wake  pacing.Signal
}

// run cleans up after every signal, and retries after failures, until ctx ends.
func (c *cleaner) run(ctx context.Context) error {
	var again <-chan time.Time
	pauses := retry.Pauses{Min: minCleanupRetry, Max: maxCleanupRetry}
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-c.wake:
		case <-again:
		}
		again = nil
		err := c.cleanUp(ctx)
		if err == nil {
			pauses.Reset()
			continue
		}
		if ctx.Err() == nil && !errors.Is(err, engineclient.ErrUnavailable) {
			c.log.Debug("cannot remove task leftovers, retrying", "err", err)
		}
		again = time.After(pauses.Next())
	}
}

func (c *cleaner) cleanUp(ctx context.Context) error {
	if _, _, ok := c.known(); !ok {
		return nil
	}
	list, err := c.engine.List(ctx, engineclient.LabelNodeID, c.nodeID)
	if err != nil {
		return fmt.Errorf("list containers of this node: %w", err)
	}
	var withFiles []string
	if c.files != nil {
		if withFiles, err = c.files.Tasks(); err != nil {
			return err
		}
	}
	withHosts, err := c.hosts.Tasks()
	if err != nil {
		return err
	}
	withProject := c.project.Tasks()
	// The known tasks must be read after the lists: an object that was made in between then belongs to a known task.
	tasks, networks, _ := c.known()
	var unknown []container.Summary
	for _, summary := range list {
		if !tasks[summary.Labels[engineclient.LabelTaskID]] && docker.HasTaskName(summary) {
			unknown = append(unknown, summary)
		}
	}
	if err = removeContainers(ctx, c.engine, unknown, c.log); err == nil && c.files != nil {
		err = c.files.Remove(slices.DeleteFunc(withFiles, func(id string) bool { return tasks[id] })...)
	}
	if err == nil {
		err = c.project.Remove(slices.DeleteFunc(withProject, func(id string) bool { return tasks[id] })...)
	}
	if err == nil {
		err = c.hosts.Remove(slices.DeleteFunc(withHosts, func(id string) bool { return tasks[id] })...)
	}
	if err == nil && c.replicas != nil {
		c.replicas.Wake()
		err = c.replicas.RemoveLegacyRecords(tasks)
	}
	if c.networks != nil {
		err = errors.Join(err, c.networks.Keep(ctx, func(id string) bool { return networks[id] }))
	}
	return errors.Join(err, c.local.PruneLocal(ctx))
}

// removeContainers stops containers, all at once and each with its own grace period, and removes them.
func removeContainers(ctx context.Context, e engineclient.Engine, list []container.Summary, log *slog.Logger) error {
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	for i, c := range list {
		wg.Go(func() {
			log.Info("removing container of unassigned task", "container", c.ID, "task", c.Labels[engineclient.LabelTaskID])
			if err := e.Stop(ctx, c.ID, nil); err != nil && errors.Is(err, engineclient.ErrUnavailable) {
				errs[i] = err
				return
			}
			if err := e.Remove(ctx, c.ID); err != nil {
				errs[i] = fmt.Errorf("remove container %s: %w", c.ID, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
