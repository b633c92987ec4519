package agent

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// newProjectStore returns the place of the files that deployments send along.
func newProjectStore(cfg Config, blobs projectmounts.Blobs) *projectmounts.Store {
	var volumes projectmounts.Volumes
	if cfg.VolumeCopies != nil {
		volumes = docker.CopyEngine{Adapter: cfg.VolumeCopies}
	}
	dir, _ := filepath.Abs(filepath.Join(cfg.StateDir, "files")) // the engine refuses a path that is not absolute
	return projectmounts.New(dir, blobs, volumes)
}

// serveSeedObstacles tells the leader for some volumes why they cannot get the seeds in the request, "" if they can.
func serveSeedObstacles(project *projectmounts.Store) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var seeds map[string]string // by volume
		if err := json.NewDecoder(r.Body).Decode(&seeds); err != nil {
			http.Error(w, "cannot read the list of volumes: "+err.Error(), http.StatusBadRequest)
			return
		}
		obstacles := make(map[string]string)
		for name, id := range seeds {
			obstacles[name] = ""
			if err := project.Obstacle(r.Context(), name, id); err != nil {
				obstacles[name] = err.Error()
			}
		}
		_ = json.NewEncoder(w).Encode(obstacles) // the leader does without a response
	}
}

// takeBackEdits gives the tasks that outlast one of another version their own version of the project's directories
// again. After a start-first update has failed, no task starts that would do so.
func takeBackEdits(w *worker, ended *cluster.Task, st swarm.TaskStatus) {
	c := ended.Spec.ContainerSpec
	if !cluster.Terminal(st.State) || c == nil || !slices.ContainsFunc(c.Mounts, cluster.IsProjectMount) {
		return
	}
	w.runners.Go(func() {
		left := startedTasks(w, ended.Owner())
		// Versions do not tell: scaling makes a new one.
		differs := func(t *cluster.Task) bool {
			return !reflect.DeepEqual(t.Spec.ContainerSpec.Mounts, left[0].Spec.ContainerSpec.Mounts)
		}
		if len(left) > 0 && differs(ended) && !slices.ContainsFunc(left, differs) {
			docker.BringEdits(w.ctx, w.runtime, left[0])
		}
	})
}

// startedTasks returns the tasks of a service that start or run on this node, and are to run.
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
