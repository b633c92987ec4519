package dockercli

import (
	"context"
	"fmt"
	"slices"

	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// printGivenUp names the services with replicas that are not restarted any more, on standard error. In a list of
// services they look as if they were still starting.
func printGivenUp(ctx context.Context, dc command.Cli, services []swarm.Service) error {
	services = slices.DeleteFunc(slices.Clone(services), func(svc swarm.Service) bool {
		return svc.JobStatus != nil || !orchestrator.MayEnd(svc.Spec.TaskTemplate.RestartPolicy)
	})
	if len(services) == 0 {
		return nil
	}
	var filter []string
	for _, svc := range services {
		filter = append(filter, "service", svc.ID)
	}
	tasks, err := tasklist.Get(ctx, dc.Client(), filter...)
	if err != nil {
		return nil // the list is printed; a service may have been removed since
	}
	byService := make(map[string][]swarm.Task)
	for _, t := range tasks {
		byService[t.ServiceID] = append(byService[t.ServiceID], t)
	}
	for _, svc := range services {
		if givenUp := givenUpReplicas(svc, byService[svc.ID]); len(givenUp) > 0 {
			which := "1 replica is"
			if len(givenUp) > 1 {
				which = fmt.Sprint(len(givenUp), " replicas are")
			}
			fmt.Fprintf(dc.Err(),
				"%s: %s no longer restarted: %s\n  To try again:             miniswarm service update %[1]s\n",
				svc.Spec.Name, which, screen.WithoutControls(orchestrator.WhyGivenUp(givenUp[0])))
		}
	}
	return nil
}

// givenUpReplicas returns the last task of each slot that has no successor and has not done its work. A restart
// creates the successor at the moment at which it tells the task to shut down.
func givenUpReplicas(svc swarm.Service, tasks []swarm.Task) (givenUp []*cluster.Task) {
	wanted := make(map[string]bool)
	for _, t := range tasks {
		wanted[outcome.SlotOf(t)] = wanted[outcome.SlotOf(t)] || (&cluster.Task{Task: t}).Wanted()
	}
	for _, t := range outcome.NewestBySlot(tasks) {
		last := &cluster.Task{Task: t, Endpoint: &svc.Endpoint}
		// A global service wants no task on a node that is drained or down.
		stopped := svc.Spec.Mode.Global != nil && !outcome.HasFailed(t) && t.Status.State != swarm.TaskStateComplete
		if t.DesiredState == swarm.TaskStateShutdown && !wanted[outcome.SlotOf(t)] && !stopped &&
			!orchestrator.Done(last) {
			givenUp = append(givenUp, last)
		}
	}
	return givenUp
}
