package manager

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/study/recording"
)

// scaledCluster is a store with one node, on which one task of the service web runs.
type scaledCluster struct {
	mu      sync.Mutex
	state   *cluster.State
	refusal error
	cpu     float64
	// memory is what the task uses, and room what its node has left.
	memory, room usage.Value
}

func newScaledCluster(policy string) *scaledCluster {
	svc, n, task := &cluster.Service{}, &cluster.Node{}, &cluster.Task{}
	svc.ID, svc.Spec.Labels = "web", map[string]string{cluster.LabelAutoscale: policy}
	svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	n.ID, n.Status.State, n.Spec.Availability = "node", swarm.NodeStateReady, swarm.NodeAvailabilityActive
	task.ID, task.ServiceID, task.NodeID = "task", svc.ID, n.ID
	task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
	c := &scaledCluster{state: cluster.NewState()}
	changes := []cluster.Change{cluster.CreateOf(svc), cluster.CreateOf(n), cluster.CreateOf(task)}
	_, _ = c.Propose(context.Background(), &cluster.Txn{Changes: changes})
	return c
}

func (c *scaledCluster) Snapshot() *cluster.Snapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.Snapshot()
}

func (c *scaledCluster) Propose(_ context.Context, txn *cluster.Txn) (uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusal != nil {
		return 0, c.refusal
	}
	index := c.state.Snapshot().Index() + 1
	_, err := c.state.Apply(txn, index)
	return index, err
}

// after sets the load and the store's response, waits, and returns the number of replicas.
func (c *scaledCluster) after(d time.Duration, cpu float64, refusal error) int {
	c.mu.Lock()
	c.cpu, c.refusal = cpu, refusal
	c.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
	return settings.Replicas(&c.Snapshot().Service("web").Spec)
}

// lead runs one term of an autoscaler, until its result is called.
func (c *scaledCluster) lead(t *testing.T, a *autoscaler) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	h := usage.NewHistory(time.Now())
	var term sync.WaitGroup
	term.Go(func() {
		_ = a.run(ctx, func(read func(*usage.History)) {
			c.mu.Lock()
			sample := usage.TaskSample{ID: "task", Use: usage.Replica{CPU: usage.Known(c.cpu), Memory: c.memory}}
			c.mu.Unlock()
			h.Add(c.Snapshot(), time.Now(), "node",
				usage.Report{Node: usage.Node{Room: c.room}, Tasks: []usage.TaskSample{sample}})
			read(h)
		})
	})
	return func() { cancel(); term.Wait() }
}

func TestTheLeaderAutoscales(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newScaledCluster("max=8,cpu=0.2")
		a := &autoscaler{store: c, logger: slog.New(slog.DiscardHandler), steps: make(chan autoscale.Step, stepBuffer)}
		stop := c.lead(t, a)
		if n := c.after(time.Minute, 0.2, nil); n != 1 || len(a.steps) != 1 {
			t.Errorf("a steady load: %d replicas, %d steps", n, len(a.steps))
		}
		c.after(10*time.Second, 0.6, errors.New("the disk is full"))
		if d, _ := a.decision("web"); !d.Hindered() || !strings.Contains(d.String(), "at 1: its change was not stored") {
			t.Errorf("while the store refuses: %s", d)
		}
		if n := c.after(time.Second, 0.6, nil); n != 3 {
			t.Errorf("%d replicas a second after the store works again", n)
		}
		if last, ok := c.Snapshot().Service("web").JustScaled(); !ok || !strings.Contains(last.Reason, "0.60 cores") {
			t.Errorf("the stored change: %v", last)
		}
		c.after(4*time.Minute, 0, nil)
		stop()
		if d, ok := a.decision("web"); ok {
			t.Errorf("after the term: %s", d)
		}
		defer c.lead(t, a)()
		if n := c.after(4*time.Minute, 0, nil); n != 3 {
			t.Errorf("%d replicas four minutes after an election", n)
		}
		if n := c.after(2*time.Minute, 0, nil); n != 1 {
			t.Errorf("%d replicas six minutes after an election", n)
		}
	})
}

func TestAClusterWithoutAutoscalingPaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		a := &autoscaler{store: newScaledCluster("off"), steps: make(chan autoscale.Step, 1)}
		_ = a.run(ctx, func(func(*usage.History)) { t.Error("the history was read") })
		if len(a.steps) > 0 {
			t.Error("a step was recorded")
		}
	})
}

// The change passes through a real store, which also has to keep the time by which it is recognized.
func TestAutoscalingIsRecordedAndReplayed(t *testing.T) {
	s := newSolo(t)
	n := &cluster.Node{}
	n.ID, n.Status.State, n.Spec.Availability = "worker", swarm.NodeStateReady, swarm.NodeAvailabilityActive
	upgraded := cluster.WithFeatureLevel(swarm.NodeDescription{}, cluster.CurrentFeatureLevel)
	s.commit(cluster.CreateOf(n), cluster.PatchNode(soloNode, cluster.NodePatch{Description: &upgraded}))
	s.createService("web", 3)
	frames, err := s.m.Frames(t.Context(), true)
	if err != nil {
		t.Fatal(err)
	}
	s.update(func(snap *cluster.Snapshot) cluster.Change {
		svc := *snap.Service("web")
		svc.Spec.Labels = map[string]string{cluster.LabelAutoscale: "max=2,cpu=1"}
		return cluster.UpdateOf(&svc)
	})
	var file, lines strings.Builder
	w := recording.NewWriter(&file, nil)
	for f := range frames {
		if err := w.Write(f); err != nil {
			t.Fatal(err)
		}
		if len(f.Autoscaling) > 0 && f.Autoscaling[0].Input.Replicas == 2 {
			break
		}
	}
	replay := func(text string) error {
		var replay recording.Replay
		for f, err := range recording.Read(strings.NewReader(text)) {
			if err := errors.Join(err, replay.Check(f)); err != nil {
				return err
			}
			for _, l := range f.Lines() {
				lines.WriteString(l.Text + "\n")
			}
		}
		return nil
	}
	if err := replay(file.String()); err != nil {
		t.Error(err)
	}
	if !strings.Contains(lines.String(), "web: autoscaled from 3 to 2: the configured maximum") {
		t.Errorf("the time line:\n%s", &lines)
	}
	err = replay(strings.ReplaceAll(file.String(), `"Max":2`, `"Max":3`))
	if err == nil || !strings.Contains(err.Error(), "recorded: autoscaling shrinks to 2") {
		t.Errorf("a replay with another policy: %v", err)
	}
}

func TestAutoscalerStopsWhereMemoryEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newScaledCluster("max=8,cpu=0.2")
		c.memory, c.room = usage.Known(300<<20), usage.Known(200<<20)
		a := &autoscaler{store: c, logger: slog.New(slog.DiscardHandler), steps: make(chan autoscale.Step, stepBuffer)}
		defer c.lead(t, a)()
		n := c.after(time.Minute, 0.9, nil)
		if d, _ := a.decision("web"); n != 1 || !strings.Contains(d.String(), "a replica needs about 304 MiB") {
			t.Errorf("%d replicas: %s", n, d)
		}
	})
}
