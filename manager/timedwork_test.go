package manager

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/certificates"
)

// observedStore shows its changes to a manager, as the orchestrator loop does.
type observedStore struct {
	Store
	m     *Manager
	mu    sync.Mutex
	state *cluster.State
}

func (s *observedStore) Snapshot() *cluster.Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Snapshot()
}

func (s *observedStore) Propose(_ context.Context, txn *cluster.Txn) (uint64, error) {
	s.mu.Lock()
	events, err := s.state.Apply(txn, s.state.Index()+1)
	index := s.state.Index()
	s.mu.Unlock()
	s.m.observe(events) // observers may read the store
	return index, err
}

func TestAShortDrainIsFollowedByARebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &observedStore{state: cluster.NewState()}
		s.m = &Manager{cfg: Config{Store: s, Now: time.Now, Logger: slog.New(slog.DiscardHandler)}}
		s.m.certificates = certificates.NewKeeper(s, s.m.cfg.Logger)
		commit := func(change cluster.Change) {
			if _, err := s.Propose(t.Context(), &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{change}}); err != nil {
				t.Fatal(err)
			}
		}
		c, svc := &cluster.Cluster{}, &cluster.Service{}
		c.ID, c.Spec.Labels = "c", map[string]string{cluster.LabelRebalance: "auto", cluster.LabelRebalanceAfter: "2s"}
		svc.ID, svc.Spec.Mode.Replicated = "web", &swarm.ReplicatedService{Replicas: new(uint64(2))}
		svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
		commit(cluster.CreateOf(c))
		commit(cluster.CreateOf(svc))
		run := func(id string, slot int, node string) {
			task := &cluster.Task{}
			task.ID, task.ServiceID, task.Slot, task.NodeID, task.Spec = id, svc.ID, slot, node, svc.Spec.TaskTemplate
			task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
			commit(cluster.CreateOf(task))
		}
		for i, id := range []string{"a", "b"} {
			n := &cluster.Node{}
			n.ID, n.Status.State, n.Spec.Availability = id, swarm.NodeStateReady, swarm.NodeAvailabilityActive
			commit(cluster.CreateOf(n))
			run("on-"+id, i+1, id)
		}
		go func() { _ = s.m.runTimedWork(t.Context()) }()
		time.Sleep(time.Minute + time.Second/2) // between two ticks

		commit(cluster.RemoveOf(s.Snapshot().Task("on-b")))
		run("replacement", 2, "a")
		for _, availability := range []swarm.NodeAvailability{swarm.NodeAvailabilityDrain, swarm.NodeAvailabilityActive} {
			n := *s.Snapshot().Node("b")
			n.Spec.Availability = availability
			commit(cluster.UpdateOf(&n))
		}
		time.Sleep(time.Minute)
		for task := range s.Snapshot().Tasks() {
			if task.Labels[cluster.LabelMoveTo] == "b" {
				return
			}
		}
		t.Error("no replica moves to the node that is active again")
	})
}
