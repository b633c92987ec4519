package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// scaleSteps are the moments of one `service scale`. Each is reached when the last of the new replicas has reached it.
var scaleSteps = []string{
	"the leader has the request",
	"the tasks are created",
	"the engines have begun to create the containers",
	"the engines have begun to start them",
	"the agents have seen them run",
	"the leader has their reports",
	"the command has ended",
}

// measureSteps shows where the time of `service scale` goes. All hosts of a lab have the machine's clock.
func (t *clusterBenchmark) measureSteps(ctx context.Context, service scaledService) error {
	first, times := t.ours.hosts[0], make([][]time.Duration, len(scaleSteps))
	for range t.rounds {
		begun := time.Now()
		command, err := typed(ctx, first.EngineSocket, first.DaemonSocket, t.binary, "service", "scale", service.name+"=12")
		if err != nil {
			return err
		}
		moments, err := t.momentsOf(ctx, service.name)
		if err != nil {
			return err
		}
		for i, at := range append(moments, begun.Add(command.took)) {
			times[i] = append(times[i], at.Sub(begun))
		}
		if err := service.scaleDown(ctx); err != nil {
			return err
		}
		if err := wait(ctx, time.Second); err != nil {
			return err
		}
	}
	for i, step := range scaleSteps {
		t.out.add("service scale: "+step, fmt.Sprintf("after %.3f s", median(times[i]).Seconds()))
	}
	return nil
}

// momentsOf reads all scaleSteps but the last from the timestamps of a service, its tasks and their containers.
func (t *clusterBenchmark) momentsOf(ctx context.Context, name string) ([]time.Time, error) {
	first, moments := t.ours.hosts[0], make([]time.Time, len(scaleSteps)-1)
	var service swarm.Service
	if err := t.ours.call(ctx, first, http.MethodGet, "/services/"+name, nil, &service); err != nil {
		return nil, err
	}
	tasks, err := t.ours.tasks(ctx, first, name)
	if err != nil {
		return nil, err
	}
	for _, h := range t.ours.hosts {
		node, err := t.ours.nodeOf(ctx, first, h.Name)
		if err != nil {
			return nil, err
		}
		for _, task := range tasks {
			if task.NodeID != node || task.Status.State != swarm.TaskStateRunning {
				continue
			}
			var c struct {
				Created time.Time
				State   struct{ StartedAt time.Time }
			}
			path := "/containers/" + task.Status.ContainerStatus.ContainerID + "/json"
			if err := t.ours.callAt(ctx, h.EngineSocket, http.MethodGet, path, nil, &c); err != nil {
				return nil, err
			}
			reached := []time.Time{
				service.UpdatedAt, task.CreatedAt, c.Created, c.State.StartedAt, task.Status.Timestamp, task.UpdatedAt,
			}
			for i, at := range reached {
				if at.After(moments[i]) {
					moments[i] = at
				}
			}
		}
	}
	return moments, nil
}
