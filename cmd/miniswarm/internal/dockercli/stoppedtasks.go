package dockercli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api/tasklist"
)

// stoppedTask is a task that a command stops, for the list on the terminal.
type stoppedTask struct {
	id, service, name string
	node              string // "" if the task had no node yet
	container         string
}

// describe returns the line about the task; verb is "Stopping" or "Stopped".
func (s stoppedTask) describe(verb string) string {
	switch {
	case s.node == "":
		return fmt.Sprintf("Canceled %s (task %.12s), which had no node yet", s.name, s.id)
	case s.container == "":
		return fmt.Sprintf("%s %s (task %.12s) on %s", verb, s.name, s.id, s.node)
	}
	return fmt.Sprintf("%s %s (task %.12s, container %.12s) on %s", verb, s.name, s.id, s.container, s.node)
}

// runningTasks returns the tasks of a service that run or are to run. It returns none after an error, because the
// command itself will report the same error.
func runningTasks(ctx context.Context, cl client.APIClient, service string) []stoppedTask {
	svc, _, err := cl.ServiceInspectWithRaw(ctx, service, swarm.ServiceInspectOptions{})
	if err != nil {
		return nil
	}
	tasks, err := tasklist.Get(ctx, cl, "service", svc.ID, "desired-state", "running")
	if err != nil {
		return nil
	}
	hostname := tasklist.Hostnames(ctx, cl)
	var out []stoppedTask
	for _, t := range tasks {
		s := stoppedTask{id: t.ID, service: svc.ID, name: fmt.Sprintf("%s.%d", svc.Spec.Name, t.Slot)}
		if t.Slot == 0 && t.NodeID != "" { // the slots of a replicated job begin at 0
			s.name = svc.Spec.Name + "." + t.NodeID
		}
		if t.NodeID != "" {
			s.node = hostname(t.NodeID)
		}
		if t.Status.ContainerStatus != nil {
			s.container = t.Status.ContainerStatus.ContainerID
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b stoppedTask) int { return strings.Compare(a.name, b.name) })
	return out
}
