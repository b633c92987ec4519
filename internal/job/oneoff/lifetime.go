package oneoff

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

// This file starts, stops and removes the one-off tasks of "service run". An attached task lives only as long as its
// command's API request, which holds it. A detached task outlives the request.

// A detached task that has ended is kept for keepFor, if it is among the last keepCount of its service.
const (
	keepFor   = 24 * time.Hour
	keepCount = 20
)

// Start returns the change that lets a prepared task run.
func Start(t *cluster.Task) cluster.Change {
	return cluster.PatchTask(t.ID, cluster.TaskPatch{DesiredState: swarm.TaskStateRunning})
}

// Remove returns the change that stops a one-off task, and removes it when it has ended.
func Remove(t *cluster.Task) cluster.Change {
	if cluster.Terminal(t.Status.State) {
		return cluster.RemoveOf(t)
	}
	return cluster.PatchTask(t.ID, cluster.TaskPatch{DesiredState: swarm.TaskStateRemove})
}

// Stop is [Remove], but a detached task stays, with its output.
func Stop(t *cluster.Task) cluster.Change {
	if t.OneOff.Detached {
		return cluster.PatchTask(t.ID, cluster.TaskPatch{DesiredState: swarm.TaskStateShutdown})
	}
	return Remove(t)
}

// Holders knows for which one-off tasks this manager has an open request. The zero value knows none. Hold may be called
// concurrently, also with Due.
type Holders struct {
	held  sync.Map
	clock wallclock.Watch
}

// Hold keeps a task from being removed until release is called. Call it before the task is stored.
func (h *Holders) Hold(taskID string) (release func()) {
	h.held.Store(taskID, nil)
	return func() { h.held.Delete(taskID) }
}

// Due returns the changes that remove the tasks whose commands are gone, and the detached ones that are too old.
func (h *Holders) Due(snap *cluster.Snapshot, now time.Time) (changes []cluster.Change) {
	mayExpire := h.clock.Observe(now).AllowsExpiry(keepFor)
	tasks := slices.Collect(snap.OneOffs(""))
	slices.SortStableFunc(tasks, func(a, b *cluster.Task) int {
		x, y := a.UpdatedAt, b.UpdatedAt
		return cmp.Or(wallclock.Past(y, now).Compare(wallclock.Past(x, now)), y.Compare(x))
	})
	ended := map[string]int{} // by service
	for _, t := range tasks {
		if _, held := h.held.Load(t.ID); held || t.DesiredState == swarm.TaskStateRemove {
			continue
		}
		due := !t.OneOff.Detached
		if !due && cluster.Terminal(t.Status.State) {
			ended[t.Owner()]++
			due = ended[t.Owner()] > keepCount || mayExpire && now.Sub(t.UpdatedAt) > keepFor
		}
		if due {
			changes = append(changes, Remove(t))
		}
	}
	return changes
}
