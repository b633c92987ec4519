// Package storetest has sample data for the tests of raftstore and its inner packages.
package storetest

import (
	"os"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Config returns a config object with that id and size bytes of data.
func Config(id string, size int) *cluster.Config {
	c := &cluster.Config{}
	c.ID, c.Spec.Name, c.Spec.Data = id, id, make([]byte, size)
	return c
}

// CreateTasks returns a transaction that creates n tasks of one service, as a service of that size would. Different
// values of from give different ids and slots.
func CreateTasks(n, from int) *cluster.Txn {
	replicas := uint64(n)
	svc := &cluster.Service{}
	svc.Spec.Name, svc.Spec.Mode.Replicated = "web", &swarm.ReplicatedService{Replicas: &replicas}
	svc.Spec.TaskTemplate = swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{Image: "registry.example.org/web:1.2.3", Env: []string{"A=1", "B=2"}},
		Resources:     &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 1e8}},
	}
	endpoint := &swarm.Endpoint{Ports: []swarm.PortConfig{{TargetPort: 80, PublishedPort: 8080}}}
	txn := &cluster.Txn{Time: time.Unix(1_700_000_000, 0).UTC()}
	ids := cluster.SeededIDs(uint64(from))
	service := ids.Next()
	for i := range n {
		task := &cluster.Task{}
		task.ID, task.ServiceID, task.Slot = ids.Next(), service, from+i+1
		task.Spec, task.Endpoint = svc.Spec.TaskTemplate, endpoint
		task.ServiceAnnotations = svc.Spec.Annotations
		task.Status = swarm.TaskStatus{State: swarm.TaskStateNew, Timestamp: txn.Time, Message: "created"}
		task.DesiredState = swarm.TaskStateRunning
		txn.Changes = append(txn.Changes, cluster.CreateOf(task))
	}
	return txn
}

// All reports whether tests run all variants of what they show. Without MINISWARM_TEST_ALL=1 they run a sample.
func All() bool { return os.Getenv("MINISWARM_TEST_ALL") == "1" }
