package manager

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/recording"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// A real leader is recorded from the middle of its term, while random changes race with its passes.
func TestRecordingReplaysToTheSameDecisions(t *testing.T) {
	s, r := newSolo(t), rand.New(rand.NewPCG(testseed.First(t)+1, 1))
	for i := range 3 {
		n := &cluster.Node{}
		n.ID, n.Spec.Availability = fmt.Sprint("worker", i), swarm.NodeAvailabilityActive
		n.Status.State = swarm.NodeStateReady
		s.commit(cluster.CreateOf(n))
	}
	s.createService("web", 6)
	var frames <-chan simulate.Frame
	for step := range 90 {
		if step == 30 || step == 60 { // the second recording restarts the orchestrator under the first
			ch, err := s.m.Frames(t.Context(), true)
			if err != nil {
				t.Fatal(err)
			} else if frames == nil {
				frames = ch
			}
		}
		s.commit(randomChanges(s.store.Snapshot(), r, step)...)
	}
	s.commit(cluster.RemoveOf(s.store.Snapshot().Service("web")))
	var file bytes.Buffer
	w := recording.NewWriter(&file, nil)
	for f := range frames {
		if err := w.Write(f); err != nil {
			t.Fatal(err)
		}
		if f.Snapshot.Service("web") == nil {
			break
		}
	}
	replay := func(text string) (int, error) {
		var replay recording.Replay
		for f, err := range recording.Read(strings.NewReader(text)) {
			if err != nil {
				t.Fatal(err)
			}
			if err := replay.Check(f); err != nil {
				return 0, err
			}
		}
		return replay.Decisions, nil
	}
	if n, err := replay(file.String()); err != nil || n == 0 {
		t.Errorf("%d decisions were replayed: %v", n, err)
	}
	if _, err := replay(strings.ReplaceAll(file.String(), `"active"`, `"drain"`)); err == nil {
		t.Error("a recording with other nodes replays to the same decisions")
	}
}

// randomChanges lets tasks obey or fail, and now and then changes the service or a node.
func randomChanges(snap *cluster.Snapshot, r *rand.Rand, step int) (changes []cluster.Change) {
	for t := range snap.Tasks() {
		status := swarm.TaskStatus{Timestamp: time.Now(), State: t.DesiredState}
		if !t.Wanted() {
			status.State = swarm.TaskStateShutdown
		} else if t.NodeID == "worker0" && r.IntN(2) == 0 {
			status.State, status.Err = swarm.TaskStateFailed, "mount: password=x"
		}
		if t.Live() {
			changes = append(changes, cluster.PatchTask(t.ID, cluster.TaskPatch{Status: &status}))
		}
	}
	if step%13 == 0 {
		s := *snap.Service("web")
		s.Version.Index, s.SpecVersion.Index, s.UpdateStatus = 0, snap.Index(), nil
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(4 + r.Uint64N(8))}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "web", Env: []string{fmt.Sprint("A=", step/26)}}
		s.Spec.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Delay: new(time.Duration(0))}
		changes = append(changes, cluster.UpdateOf(&s))
	}
	status := swarm.NodeStatus{State: swarm.NodeStateReady}
	if step%17 == 0 {
		status.State = swarm.NodeStateDown
	}
	return append(changes, cluster.PatchNode("worker1", cluster.NodePatch{Status: &status}))
}

func TestRecorderDropsSubscribersThatLagOrLeave(t *testing.T) {
	left := make(chan struct{})
	close(left)
	reading := &subscriber{frames: make(chan simulate.Frame, 3)}
	r := recorder{subscribers: []*subscriber{
		{frames: make(chan simulate.Frame, 2)}, reading, {frames: make(chan simulate.Frame, 3), done: left},
	}}
	for range 3 {
		r.plan(orchestrator.New(orchestrator.Options{}), cluster.NewState().Snapshot(), time.Now(), cluster.SeededIDs(1))
	}
	if !slices.Equal(r.subscribers, []*subscriber{reading}) || len(reading.frames) != 3 {
		t.Errorf("%d subscribers remain; the one that reads has %d frames", len(r.subscribers), len(reading.frames))
	}
}
