package agent

import (
	"context"
	"path/filepath"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// Replica volumes are the anonymous volumes and writable uploaded files of a stack's replicas. This file connects
// package replicastore to the node's tasks, reports and transfers.

// writtenLimit is how long the report of a task's end, or of a restart, waits to learn whether data was written.
const writtenLimit = 200 * time.Millisecond

// openReplicaStore leaves the worker without a store if the node cannot work with volumes.
func (a *Agent) openReplicaStore() {
	if a.copies == nil {
		return
	}
	store := replicastore.New(replicastore.Config{
		Engine:    engineclient.CopyEngine{Adapter: a.cfg.VolumeCopies},
		Tasks:     a.worker.stackReplicas,
		Confirmed: a.worker.assignmentsApplied,
		Unpack: func(ctx context.Context, id, dir string) error {
			setAccess, err := docker.FileAdapter(ctx, a.worker.runtime)
			if err != nil {
				return err
			}
			return a.project.Unpack(ctx, id, dir, setAccess)
		},
		Exclusively: a.copies.Exclusively,
		IsMoving:    a.copies.IsMoving,
		Changed:     a.reporter.refreshPaths,
		Revealed:    a.inventory.Filled,
		LegacyDir:   filepath.Join(a.cfg.StateDir, "implicit-data"),
		Log:         a.log,
	})
	a.worker.replicas, a.reporter.paths, a.copies.Disposable = store, store.Paths, store.IsDisposable
	a.copies.SpaceNeeded = store.SpaceNeeded
	a.logRetainer.Engine = releasingEngine{a.cfg.Engine, store}
	a.copies.Filled = func(name string) {
		store.Arrived(name)
		a.inventory.Filled(name)
	}
	if a.inventory != nil {
		a.inventory.Written, a.inventory.IsVersion = store.Written, replicastore.IsExpiringVersion
		a.inventory.Locate = func(v volume.Volume) (string, bool) {
			return replicastore.Directory(v), !replicastore.IsHidden(v)
		}
		a.inventory.Event = store.Wake // a prune may have taken a volume that only points to its data
	}
}

// releasingEngine saves a replica's data before the container that has it is removed.
type releasingEngine struct {
	engineclient.Engine
	replicas *replicastore.Store
}

// Remove implements engineclient.Engine.
func (e releasingEngine) Remove(ctx context.Context, id string) error {
	if err := e.replicas.Release(ctx, id); err != nil {
		return err
	}
	return e.Engine.Remove(ctx, id)
}

func isStackReplica(t *cluster.Task) bool {
	isReplica := t.OneOff == nil && t.JobIteration == nil && t.Spec.ContainerSpec != nil
	return isReplica && t.ServiceAnnotations.Labels[cluster.LabelStack] != ""
}

func (w *worker) stackReplicas() (tasks []replicastore.Task) {
	for _, r := range w.allRunners() {
		if t, st := r.current(); isStackReplica(t) {
			tasks = append(tasks, replicastore.Task{
				Task: t, State: st.State, Stopping: !t.Wanted() || r.isRemoved(), Kept: r.keepsData.Load(),
				Alone: r.wasAlone.Load(),
			})
		}
	}
	return tasks
}

// noteKeptData never undoes itself: the last assignment of a removed service's task lacks the label.
func (r *runner) noteKeptData(t *cluster.Task) {
	if t.Labels[replicadata.LabelStart] != "" {
		r.keepsData.Store(true)
	}
	if replicadata.IsAssignedAlone(t) {
		r.wasAlone.Store(true)
	}
}

// useReplicaVolumes gives a task's container its replica's volumes.
func (w *worker) useReplicaVolumes(r *runner, ctl *docker.Controller, t *cluster.Task) {
	if w.replicas == nil || !isStackReplica(t) {
		return
	}
	ctl.SeenStarted = func(have container.InspectResponse) { w.replicas.Started(t, have) }
	if r.noteKeptData(t); !r.keepsData.Load() {
		return
	}
	ctl.BeforeCreate = func(ctx context.Context, want *engineclient.Container) error {
		return w.replicas.Prepare(ctx, t, want)
	}
	ctl.BeforeStart = func(ctx context.Context, have container.InspectResponse) error {
		return w.replicas.BeforeStart(ctx, t, have)
	}
}

func (w *worker) wakeReplicaStore() {
	if w.replicas != nil {
		w.replicas.Wake()
	}
}

// checkForWrites reports whether tasks may have written data, and brings their statuses up to date.
func (w *worker) checkForWrites(ctx context.Context, runners ...*runner) (mayBeWritten bool) {
	ctx, cancel := context.WithTimeout(ctx, writtenLimit)
	defer cancel()
	for _, r := range runners {
		if t, _ := r.current(); w.replicas != nil && w.replicas.Check(ctx, t.ID) {
			mayBeWritten = true
		}
	}
	return mayBeWritten
}
