package manager

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// A node says at the start of each session whether it has a data plane. Services with ports in the routing mesh only
// run on nodes with a data plane.
func TestPublishedServicesRunOnNodesWithADataPlane(t *testing.T) {
	s := newSolo(t)
	worker := s.join(t)
	s.agent(s.creds)
	s.agentAs(worker, &protocol.Hello{})
	workers := ""
	s.await("two ready nodes", func(snap *cluster.Snapshot) bool {
		ready := 0
		for n := range snap.Nodes() {
			if n.Status.State == swarm.NodeStateReady {
				ready++
			}
			if n.ID != soloNode {
				workers = n.ID
			}
		}
		return ready == 2
	})
	soon, replicas := time.Duration(0), uint64(4)
	create := func(id string, published uint32, mode swarm.PortConfigPublishMode, constraints ...string) {
		svc := &cluster.Service{}
		svc.ID, svc.Spec.Name = id, id
		svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "web:1"}
		svc.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny, Delay: &soon}
		svc.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: constraints}
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
		if published != 0 {
			port := swarm.PortConfig{Protocol: swarm.PortConfigProtocolTCP, TargetPort: 80, PublishedPort: published,
				PublishMode: mode}
			svc.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{port}}
		}
		s.commit(cluster.CreateOf(svc))
	}
	// spread waits until all four replicas of a service run, and this many of them on the worker.
	spread := func(when, service string, there int) {
		t.Helper()
		s.await(service+" "+when, func(snap *cluster.Snapshot) bool {
			n := 0
			for task := range snap.TasksOfService(service) {
				if task.Running() && task.NodeID == workers {
					n++
				}
			}
			return running(snap, service) == int(replicas) && n == there
		})
	}
	create("web", 80, swarm.PortConfigPublishModeIngress)
	create("plain", 0, "")
	spread("on the manager alone", "web", 0)
	spread("on both", "plain", 2)
	create("there", 81, swarm.PortConfigPublishModeIngress, "node.role==worker")
	s.await("the reason why the service is not scheduled", func(snap *cluster.Snapshot) bool {
		for task := range snap.TasksOfService("there") {
			if task.Status.Err == "no suitable node (scheduling constraints not satisfied on 1 node; "+
				"published ports and overlay networks unavailable on 1 node); "+
				"'miniswarm doctor --all' says why they are unavailable" {
				return true
			}
		}
		return false
	})

	s.agent(worker) // the daemon restarts with a data plane
	spread("on the worker, which has a data plane now", "there", 4)
	create("late", 82, swarm.PortConfigPublishModeIngress)
	spread("on both", "late", 2)

	s.agentAs(worker, &protocol.Hello{})
	spread("still on the manager", "web", 0)
	spread("moved to the manager", "late", 0)
	spread("unchanged", "plain", 2)
	s.await("the end of the service that only the worker may run", func(snap *cluster.Snapshot) bool {
		return running(snap, "there") == 0
	})
}
