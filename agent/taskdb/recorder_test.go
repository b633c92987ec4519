package taskdb

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestRecorderWritesFailedChangesAgain(t *testing.T) {
	now := time.Unix(1000, 0)
	newTask := func(id string) *cluster.Task { return &cluster.Task{Task: swarm.Task{ID: id}} }
	status := func(s swarm.TaskState) swarm.TaskStatus { return swarm.TaskStatus{State: s} }
	r := NewRecorder(nil)
	r.Put(Task{Task: newTask("a"), Status: status(swarm.TaskStateReady)})
	r.Put(Task{Task: newTask("a"), Status: status(swarm.TaskStateRunning)})
	r.RemoveTask("gone")
	r.PutNetwork(&cluster.Network{VNI: 1})
	r.PutManagers([]protocol.ManagerAddr{{Addr: "m"}})
	r.PutMesh(&protocol.Mesh{Seq: 1})
	first, later := r.take(now, false)
	want := Changes{
		Tasks:       []Task{{Task: newTask("a"), Status: status(swarm.TaskStateRunning)}},
		RemoveTasks: []string{"gone"},
		Networks: []*cluster.Network{
			{VNI: 1},
		},
		Managers: []protocol.ManagerAddr{{Addr: "m"}},
		Mesh:     &protocol.Mesh{Seq: 1},
	}
	if d := cmp.Diff(first, want); d != "" || later != 0 {
		t.Errorf("%s later %s", d, later)
	}

	// The write fails. Newer changes replace the failed ones, and the others are written again.
	r.RemoveTask("a")
	r.PutMesh(&protocol.Mesh{Seq: 2})
	r.putBack(first)
	again, _ := r.take(now.Add(time.Minute), false)
	want.Tasks, want.Mesh = nil, &protocol.Mesh{Seq: 2}
	want.RemoveTasks = []string{"a", "gone"}
	if len(again.RemoveTasks) == 2 && again.RemoveTasks[0] == "gone" {
		again.RemoveTasks[0], again.RemoveTasks[1] = "a", "gone"
	}
	if d := cmp.Diff(again, want); d != "" {
		t.Error(d)
	}

	// The routing table is written again only after a pause, or at the end.
	wrote := now.Add(time.Minute)
	for _, tc := range []struct {
		peers, services, replicas int
		pause                     time.Duration
	}{
		{3, 1, 6, minMeshPause},
		{1000, 1000, 2000, 200 * time.Millisecond},
		{1000, 1000, 50000, maxMeshPause},
	} {
		m := &protocol.Mesh{Peers: make([]protocol.Peer, tc.peers), Services: make([]protocol.MeshService, tc.services)}
		m.Services[0].Backends = make([]protocol.Backend, tc.replicas)
		r.meshWritten(wrote, m)
		r.PutMesh(&protocol.Mesh{Seq: 3})
		soon, later := r.take(wrote.Add(40*time.Millisecond), false)
		if want := tc.pause - 40*time.Millisecond; !soon.Empty() || later != want {
			t.Errorf("%d replicas: %+v, later %s, want %s", tc.replicas, soon, later, want)
		}
	}
	if last, _ := r.take(wrote, true); last.Mesh == nil || last.Mesh.Seq != 3 {
		t.Errorf("%+v", last)
	}
}

// A daemon that is killed, and then finds no leader, routes with the saved table. An outdated one closes its ports.
func TestSlowDiskDoesNotPostponeSavingASmallTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 150 * time.Millisecond
		var saved atomic.Uint64
		r := NewRecorder(nil)
		go r.run(t.Context(), func(c Changes) error {
			time.Sleep(latency)
			saved.Store(c.Mesh.Seq)
			return nil
		})
		r.PutMesh(&protocol.Mesh{Seq: 1})
		synctest.Wait() // the first write has begun
		r.PutMesh(&protocol.Mesh{Seq: 2})
		time.Sleep(latency + minMeshPause + latency)
		synctest.Wait()
		if got := saved.Load(); got != 2 {
			t.Errorf("table %d is saved, want 2", got)
		}
		time.Sleep(maxMeshPause + latency) // no write may outlast the test
	})
}
