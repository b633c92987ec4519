package manager

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/recording"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// watchedCluster is a scaledCluster whose changes an orchestrator loop can follow.
type watchedCluster struct {
	Store
	c       *scaledCluster
	changes chan []cluster.Event
}

func (w *watchedCluster) Snapshot() *cluster.Snapshot    { return w.c.Snapshot() }
func (w *watchedCluster) Events() <-chan []cluster.Event { return w.changes }

func (w *watchedCluster) Propose(_ context.Context, txn *cluster.Txn) (uint64, error) {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	index := w.c.state.Index() + 1
	events, err := w.c.state.Apply(txn, index)
	if err == nil {
		w.changes <- events
	}
	return index, err
}

// No change of the store says that a node has room again.
func TestWaitingReplicasStartWhenThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &watchedCluster{c: newScaledCluster(""), changes: make(chan []cluster.Event, 100)}
		var mu sync.Mutex
		history, passes := usage.NewHistory(time.Now().Add(-time.Hour)), 0 // guarded by mu
		report := func(room float64) (assigned, passed int) {
			mu.Lock()
			passes = 0
			history.Add(store.Snapshot(), time.Now(), "node", usage.Report{
				Node:  usage.Node{Room: usage.Known(room * (1 << 20))},
				Tasks: []usage.TaskSample{{ID: "task", Use: usage.Replica{Memory: usage.Known(300 << 20)}}},
			})
			mu.Unlock()
			time.Sleep(time.Second)
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			return len(slices.Collect(store.Snapshot().TasksOfNode("node"))), passes
		}
		subscribe := make(chan *subscriber)
		l := &orchestratorLoop{
			store: store, watch: store, planner: orchestrator.New(orchestrator.Options{}), ids: cluster.SeededIDs(1),
			began: func() { mu.Lock(); passes++; mu.Unlock() }, ended: func(int) {}, now: time.Now,
			logger: slog.New(slog.DiscardHandler), decisions: newDecisionLog(), subscribe: subscribe,
			measured: measuredMemory{readUsage: func(read func(*usage.History)) {
				mu.Lock()
				defer mu.Unlock()
				read(history)
			}},
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = l.run(ctx, store.Snapshot()) }()
		s := &subscriber{frames: make(chan simulate.Frame, frameBuffer), replayable: true}
		subscribe <- s
		report(400)
		svc := *store.Snapshot().Service("web")
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(4))}
		if _, err := store.Propose(ctx, &cluster.Txn{Changes: []cluster.Change{cluster.UpdateOf(&svc)}}); err != nil {
			t.Fatal(err)
		}
		if assigned, _ := report(400); assigned != 2 {
			t.Errorf("%d replicas on a node with room for 2", assigned)
		}
		if assigned, passed := report(400.5); assigned != 2 || passed != 0 {
			t.Errorf("after next to no change: %d replicas, %d passes", assigned, passed)
		}
		if assigned, _ := report(700); assigned != 3 {
			t.Errorf("%d replicas on a node with room for 3", assigned)
		}
		if assigned, _ := report(1000); assigned != 4 {
			t.Errorf("%d replicas on a node with room for 4", assigned)
		}
		if _, passed := report(2000); passed != 0 {
			t.Errorf("%d passes while nothing waits", passed)
		}

		cancel()
		var file bytes.Buffer
		w := recording.NewWriter(&file, nil)
		for f := range s.frames {
			if err := w.Write(f); err != nil {
				t.Fatal(err)
			}
		}
		var replay recording.Replay
		for f, err := range recording.Read(&file) {
			if err == nil {
				err = replay.Check(f)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if replay.Decisions < 4 {
			t.Errorf("%d decisions were replayed", replay.Decisions)
		}
	})
}
