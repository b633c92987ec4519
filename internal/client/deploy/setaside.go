package deploy

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file names the writes that a release has set aside: those that start-first did not copy, and those to a config
// file that an edit has replaced. A node knows the former only once the old container has stopped.

// oldWriterTimeout covers the default stop grace period. That of a worker can be hours.
const oldWriterTimeout = 20 * time.Second

// setAside returns a line for each volume in which the release has set writes aside, also if the time is up.
func (r *release) setAside(ctx context.Context) string {
	if r.id == "" {
		return ""
	}
	waiting, stopWaiting := context.WithTimeout(ctx, oldWriterTimeout)
	defer stopWaiting()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), oldWriterTimeout+reportTimeout)
	defer cancel()
	var tasks []swarm.Task
	_ = converge.Poll(waiting, func() (_ bool, err error) { // the plan has warned of the risk, and doctor lists the data
		tasks, err = r.env.Client().TaskList(ctx, swarm.TaskListOptions{Filters: filterOf(r.stack)})
		return len(oldWriters(tasks, r.since)) == 0, err
	})
	var lines []string
	for _, t := range oldWriters(tasks, r.since) {
		lines = append(lines, fmt.Sprintf("Warning: task %.12s is still stopping. What it writes to %s is set aside, "+
			"and does NOT reach its successor; 'miniswarm volume ls' will list it.", t.ID, t.Labels[replicadata.LabelPaths]))
	}
	newTasks := make(map[string][]string) // by service
	for _, t := range tasks {
		if t.Labels[replicadata.LabelPaths] != "" && !t.CreatedAt.Before(r.since) {
			newTasks[t.ServiceID] = append(newTasks[t.ServiceID], t.ID)
		}
	}
	for id, ofRelease := range newTasks {
		query := url.Values{"requests": {"false"}}
		response, _ := daemonclient.Read[api.WarningsResponse](ctx, r.env.Client(), api.ServiceWarnings, query, id)
		for _, s := range response.SetAside {
			if slices.Contains(ofRelease, s.TaskID) {
				lines = append(lines, screen.WithoutControls(fmt.Sprintf("Warning: writes to %s were set aside, and the "+
					"replica does NOT have them. To save them before they expire, run 'miniswarm volume export %s -o FILE'.",
					s.Target, s.Volume)))
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func (r *release) printSetAside(ctx context.Context) {
	if text := r.setAside(ctx); text != "" {
		fmt.Fprintln(r.env.Err(), text)
	}
}

// oldWriters returns the tasks with replica volumes that are stopping beside a successor that was created since.
func oldWriters(tasks []swarm.Task, since time.Time) (writers []swarm.Task) {
	for _, old := range tasks {
		isStopping := old.Status.State == swarm.TaskStateRunning && tasklist.HasEnded(old.DesiredState)
		isSuccessor := func(t swarm.Task) bool {
			isOfReplica := t.ID != old.ID && t.ServiceID == old.ServiceID && t.Slot == old.Slot && t.NodeID == old.NodeID
			return isOfReplica && t.Status.State == swarm.TaskStateRunning && !t.CreatedAt.Before(since)
		}
		if isStopping && old.Labels[replicadata.LabelPaths] != "" && slices.ContainsFunc(tasks, isSuccessor) {
			writers = append(writers, old)
		}
	}
	return writers
}
