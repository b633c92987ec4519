package dockercli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
	"github.com/miniswarm/miniswarm/internal/api/advice"
)

// findTask returns the id of the task that SERVICE.SLOT names: the one that is to run, or else the newest. It returns
// any other reference as it is, for the daemon to look up.
func findTask(ctx context.Context, cl client.APIClient, ref string) (string, error) {
	dot := strings.LastIndexByte(ref, '.')
	if dot < 0 {
		return ref, nil
	}
	service := ref[:dot]
	slot, err := strconv.Atoi(ref[dot+1:])
	if err != nil {
		return ref, nil
	}
	tasks, err := tasklist.Get(ctx, cl, "service", service)
	if err != nil {
		return "", err
	}
	tasks = slices.DeleteFunc(tasks, func(t swarm.Task) bool { return t.Slot != slot })
	if len(tasks) == 0 {
		return "", fmt.Errorf("service %s has no replica %d; 'miniswarm service ps %s' lists its replicas", service,
			slot, service)
	}
	return slices.MaxFunc(tasks, func(a, b swarm.Task) int {
		return cmp.Or(cmp.Compare(isToRun(a), isToRun(b)), a.CreatedAt.Compare(b.CreatedAt))
	}).ID, nil
}

// isToRun returns 1 for a task that is to run, or to complete as part of a job, and 0 for others.
func isToRun(t swarm.Task) int {
	if t.DesiredState == swarm.TaskStateRunning || t.DesiredState == swarm.TaskStateComplete {
		return 1
	}
	return 0
}

// findReplica returns the id of the running task that ref names: SERVICE.SLOT, a task, or a service. If a service has
// several replicas, it returns the first one, and says so in choice.
func findReplica(ctx context.Context, cl client.APIClient, ref string) (id, choice string, err error) {
	if id, err = findTask(ctx, cl, ref); err != nil || id != ref {
		return id, "", err
	}
	if _, _, err := cl.ServiceInspectWithRaw(ctx, ref, swarm.ServiceInspectOptions{}); err != nil {
		if _, _, taskErr := cl.TaskInspectWithRaw(ctx, ref); taskErr != nil {
			if cerrdefs.IsNotFound(err) && cerrdefs.IsNotFound(taskErr) {
				return "", "", fmt.Errorf("cannot find service or task %s; 'miniswarm service ls' lists the services",
					ref)
			}
			if cerrdefs.IsNotFound(err) {
				err = taskErr
			}
			return "", "", advice.Doctor(fmt.Errorf("cannot look up service or task %s: %w",
				ref, advice.FailedRead(err)))
		}
		return ref, "", nil
	}
	tasks, err := tasklist.Get(ctx, cl, "service", ref)
	if err != nil {
		return "", "", err
	}
	tasks = slices.DeleteFunc(tasks, func(t swarm.Task) bool {
		return t.Status.State != swarm.TaskStateRunning || isToRun(t) == 0
	})
	if len(tasks) == 0 {
		return "", "", fmt.Errorf("no replica of service %[1]s is running; 'miniswarm service ps %[1]s' shows why "+
			"(for a job, name a task ID from that list instead of the service)", ref)
	}
	first := slices.MinFunc(tasks, func(a, b swarm.Task) int {
		return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.NodeID, b.NodeID))
	})
	if len(tasks) > 1 {
		choice = fmt.Sprintf("Using %s on %s, one of %d replicas.",
			tasklist.Name(ref, first), tasklist.Hostnames(ctx, cl)(first.NodeID), len(tasks))
	}
	return first.ID, choice, nil
}
