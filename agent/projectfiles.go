package agent

import (
	"path/filepath"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// Project files are the files and directories that a Compose project bind-mounts and "stack deploy" uploads. An
// uploaded directory can become a volume. The volume's seed is the version of the directory that fills it, identified
// by the id of the upload. An edit is a later deployment's change to the directory, which the node merges into the
// existing volume. An obstacle is a reason why an edit cannot be applied. Package projectmounts does the work; this
// file connects it to the leader's requests and to the node's tasks.

// newProjectStore returns the store that unpacks uploaded project files below the node's state directory.
func newProjectStore(cfg Config, blobs projectmounts.Blobs) *projectmounts.Store {
	var volumes projectmounts.Volumes
	if cfg.VolumeCopies != nil {
		volumes = engineclient.CopyEngine{Adapter: cfg.VolumeCopies}
	}
	dir, _ := filepath.Abs(filepath.Join(cfg.StateDir, "files")) // the engine refuses a path that is not absolute
	return projectmounts.New(dir, blobs, volumes)
}

// revertEdits reverts the edits of a failed start-first update. Edits are applied when a task starts, so the failed
// task has already changed the volumes that the old tasks still use, and no new task will start and change them back.
// If the service's remaining tasks on this node all have the same mounts, and the ended task had different mounts,
// revertEdits applies the remaining tasks' seeds again.
func revertEdits(w *worker, ended *cluster.Task, st swarm.TaskStatus) {
	c := ended.Spec.ContainerSpec
	if !cluster.Terminal(st.State) || c == nil || !slices.ContainsFunc(c.Mounts, cluster.IsProjectMount) {
		return
	}
	w.runners.Go(func() {
		left := startedTasks(w, ended.Owner())
		// Compare mounts instead of spec versions, because scaling also changes the version.
		differs := func(t *cluster.Task) bool {
			return !reflect.DeepEqual(t.Spec.ContainerSpec.Mounts, left[0].Spec.ContainerSpec.Mounts)
		}
		if len(left) > 0 && differs(ended) && !slices.ContainsFunc(left, differs) {
			docker.BringEdits(w.ctx, w.runtime, left[0])
		}
	})
}

// settledMounts returns a task's mounts, without the volumes that another service's rollout has yet to update. If that
// fails, the warning comes with that service.
func settledMounts(w *worker, of *cluster.Task) []mount.Mount {
	w.mu.Lock()
	defer w.mu.Unlock()
	mounts := slices.Clone(of.Spec.ContainerSpec.Mounts)
	for _, r := range w.tasks {
		t, st := r.current()
		isActive := t.Wanted() && !cluster.Terminal(st.State)
		if !isActive || t.ServiceID == of.ServiceID || t.Spec.ContainerSpec == nil {
			continue
		}
		for _, theirs := range t.Spec.ContainerSpec.Mounts {
			theirSeed, _ := cluster.Seed(theirs)
			mounts = slices.DeleteFunc(mounts, func(m mount.Mount) bool {
				seed, _ := cluster.Seed(m)
				isPending := theirSeed != seed || st.State != swarm.TaskStateRunning
				return theirSeed != "" && m.Source == theirs.Source && isPending
			})
		}
	}
	return mounts
}

// startedTasks returns a service's starting and running tasks on this node, except those that were told to stop.
func startedTasks(w *worker, serviceID string) (tasks []*cluster.Task) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.tasks {
		t, st := r.current()
		if t.ServiceID != serviceID || !t.Wanted() {
			continue
		}
		if t.Spec.ContainerSpec != nil && isStartingOrRunning(st.State) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}
