// Package tasklist lists tasks, and answers the questions that several commands have about them.
package tasklist

import (
	"context"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
)

// Get returns the tasks that match filters, which are pairs of a key and a value.
func Get(ctx context.Context, cl client.APIClient, pairs ...string) ([]swarm.Task, error) {
	f := filters.NewArgs()
	for pair := range slices.Chunk(pairs, 2) {
		f.Add(pair[0], pair[1])
	}
	return cl.TaskList(ctx, swarm.TaskListOptions{Filters: f})
}

// WithOneOffs is [Get] for replicas and one-off tasks.
func WithOneOffs(ctx context.Context, cl client.APIClient, pairs ...string) ([]swarm.Task, error) {
	return Get(ctx, cl, append(pairs, "runtime", string(swarm.RuntimeContainer), "runtime", api.RuntimeOneOff)...)
}

// HasEnded reports whether a task in this state is over.
func HasEnded(s swarm.TaskState) bool {
	switch s {
	case swarm.TaskStateComplete, swarm.TaskStateFailed, swarm.TaskStateRejected, swarm.TaskStateShutdown,
		swarm.TaskStateOrphaned, swarm.TaskStateRemove:
		return true
	}
	return false
}

// Name returns SERVICE.SLOT, or the id of a task without a slot.
func Name(service string, t swarm.Task) string {
	if t.Slot == 0 {
		return t.ID
	}
	return fmt.Sprintf("%s.%d", service, t.Slot)
}

// Hostnames returns a function from the id of a node to its host name, or to the id if the name is unknown.
func Hostnames(ctx context.Context, cl client.APIClient) func(id string) string {
	names := make(map[string]string)
	if nodes, err := cl.NodeList(ctx, swarm.NodeListOptions{}); err == nil {
		for _, n := range nodes {
			names[n.ID] = n.Description.Hostname
		}
	}
	return func(id string) string {
		if names[id] != "" {
			return names[id]
		}
		return id
	}
}
