package agent

import (
	"context"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/internal/implicitstore"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// Implicit data is what a replica writes to its anonymous volumes and to writable uploaded project files. The replica's
// next task on the same node inherits that data. This file connects package implicitstore to the lifecycle of tasks.

// writtenLimit is how long the report of a task's end waits to learn whether the task leaves any data.
const writtenLimit = 500 * time.Millisecond

// openImplicitStore gives the worker its store, and lets the reports about volumes ask it.
func (a *Agent) openImplicitStore() {
	store, err := implicitstore.Open(filepath.Join(a.cfg.StateDir, "implicit-data"), a.worker.implicitState)
	if err != nil {
		a.log.Warn("cannot read which tasks have data", "err", err,
			"effect", "a replica that does not run now may lose its anonymous volumes", "todo", "check the node's disk")
	}
	a.worker.implicit = store
	if a.inventory != nil {
		a.inventory.Written = func(ctx context.Context, taskID, target string) (written, known bool) {
			return store.Written(ctx, taskID, target, 1) // an empty file is not worth a warning
		}
	}
}

// replicaOf returns a key that identifies the task's replica, or "" for tasks that never pass data on.
func replicaOf(t *cluster.Task) string {
	if t.OneOff != nil || t.JobIteration != nil || t.ServiceAnnotations.Labels[stacklabel.Key] == "" {
		return ""
	}
	return t.ServiceID + "." + t.SlotName()
}

// implicitMounts returns the anonymous volumes and the writable uploaded files of a task's container.
func implicitMounts(t *cluster.Task, have container.InspectResponse) (mounts []implicitstore.Mount) {
	created, _ := time.Parse(time.RFC3339Nano, have.Created) // without it, all files count as written
	for _, m := range have.Mounts {
		var spec mount.Mount // stays empty for an image's VOLUME
		for _, s := range t.Spec.ContainerSpec.Mounts {
			if path.Clean(s.Target) == m.Destination {
				spec = s
			}
		}
		_, isUploaded := cluster.SentFiles(spec)
		isImplicit := isAnonymousVolume(m, spec) || isUploaded
		if m.RW && isImplicit {
			mounts = append(mounts, implicitstore.Mount{
				Task: t.ID, Replica: replicaOf(t), Target: m.Destination, Source: m.Source, Created: created,
			})
		}
	}
	return mounts
}

// isAnonymousVolume reports whether a mount is a local volume without driver options that the engine has named.
func isAnonymousVolume(m container.MountPoint, spec mount.Mount) bool {
	if o := spec.VolumeOptions; o != nil && o.DriverConfig != nil && len(o.DriverConfig.Options) > 0 {
		return false
	}
	return m.Driver == "local" && spec.Source == "" && volumereport.IsAnonymousName(m.Name)
}

// passOnImplicitData makes a task take over its replica's data, and keep it for the next task.
func (w *worker) passOnImplicitData(r *runner, ctl *docker.Controller, t *cluster.Task) {
	if replicaOf(t) == "" {
		return
	}
	if start := t.Labels[replicadata.LabelStart]; start != "" {
		ctl.BeforeStart = func(ctx context.Context, have container.InspectResponse) error {
			mounts := implicitMounts(t, have)
			if len(mounts) > 0 && w.hasStoppingTask(replicaOf(t)) {
				return implicitstore.ErrInUse // the store may not have adopted that task's data yet
			}
			for _, m := range mounts {
				if err := w.implicit.TakeOver(ctx, m, start == replicadata.Fresh); err != nil {
					return err
				}
			}
			return nil
		}
	}
	// A task without the label is recorded too: it may be from before an upgrade, and the next one may have the label.
	ctl.SeenStarted = func(have container.InspectResponse) {
		if _, st := r.current(); cluster.Terminal(st.State) {
			return
		}
		for _, m := range implicitMounts(t, have) {
			if err := w.implicit.Adopt(m, have.State.Running); err != nil {
				r.log.Warn("cannot record task's data", "path", m.Target, "err", err,
					"effect", "the replica's next task starts without it", "todo", "check the node's disk space")
			}
		}
		if targets := w.implicit.Targets(t.ID); len(targets) > 0 {
			w.reporter.putImplicitData(t.ID, targets)
		}
	}
	r.beforeRemove = func(ctx context.Context) {
		for w.holdsAwaitedData(t) {
			if !retry.Sleep(ctx, maxRetry) {
				return
			}
		}
	}
}

func (w *worker) hasStoppingTask(replica string) bool {
	return slices.ContainsFunc(w.allRunners(), func(r *runner) bool {
		t, _ := r.current()
		return replicaOf(t) == replica && w.implicitState(t.ID).Stopping
	})
}

// holdsAwaitedData reports whether a task has data for a replica that is still on this node, but does not run.
func (w *worker) holdsAwaitedData(t *cluster.Task) (awaited bool) {
	if len(w.implicit.Targets(t.ID)) == 0 || w.implicitState(t.ID).Stale {
		return false
	}
	for _, r := range w.allRunners() {
		if other, _ := r.current(); replicaOf(other) == replicaOf(t) && !r.isRemoved() {
			state := w.implicitState(other.ID)
			if state.Running {
				return false
			}
			if state.Inherits && !state.Stale {
				awaited = true
			}
		}
	}
	return awaited
}

func (w *worker) implicitState(taskID string) implicitstore.State {
	r := w.runnerOf(taskID)
	if r == nil {
		return implicitstore.State{}
	}
	t, st := r.current()
	live, wanted := !cluster.Terminal(st.State), t.Wanted() && !r.isRemoved()
	return implicitstore.State{
		Live: live, Stopping: live && !wanted, Running: wanted && st.State == swarm.TaskStateRunning,
		Stale: r.staleData.Load(), Inherits: t.Labels[replicadata.LabelStart] != "",
	}
}

// implicitDataOf returns the value for protocol.TaskStatus.ImplicitData. A task that has ended without writing anything
// gives its replica no reason to stay on this node.
func (w *worker) implicitDataOf(t *cluster.Task, st swarm.TaskStatus) []string {
	if replicaOf(t) == "" || cluster.Before(st.State, swarm.TaskStateRunning) {
		return nil
	}
	targets := w.implicit.Targets(t.ID)
	if !cluster.Terminal(st.State) {
		return targets
	}
	ctx, cancel := context.WithTimeout(w.ctx, writtenLimit)
	defer cancel()
	return slices.DeleteFunc(targets, func(target string) bool {
		written, known := w.implicit.Written(ctx, t.ID, target, 0)
		return known && !written
	})
}
