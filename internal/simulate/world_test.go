package simulate

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// played is a world with all its frames.
type played struct {
	*World
	t      *testing.T
	frames []Frame
}

// newPlayed returns a world of workers with these CPUs, in the zones a and b in turn.
func newPlayed(t *testing.T, s scheduler.Strategy, cpus ...int64) *played {
	p := &played{World: New(Options{Strategy: s}), t: t}
	machines := make([]Machine, len(cpus))
	for i, n := range cpus {
		machines[i].Spec.Labels = map[string]string{"zone": string(rune('a' + i%2))}
		machines[i].Description.Resources = swarm.Resources{NanoCPUs: n * 1e9, MemoryBytes: 1 << 30}
	}
	p.play(func(w *World) error { return w.Join(machines...) })
	return p
}

// play applies an event and plays a minute.
func (p *played) play(e EventFunc) {
	p.t.Helper()
	f, err := p.Do(e)
	if err != nil {
		p.t.Fatal(err)
	}
	p.frames = slices.AppendSeq(append(p.frames, f), p.Until(p.Now().Add(time.Minute)))
}

func create(name string, replicas uint64, cpus float64, placement swarm.Placement) EventFunc {
	s := &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.Mode.Replicated = name, name, &swarm.ReplicatedService{Replicas: &replicas}
	s.Spec.TaskTemplate = swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{Image: name}, Placement: &placement,
		Resources: &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: int64(cpus * 1e9)}},
	}
	return func(w *World) error { return w.Commit(cluster.CreateOf(s)) }
}

func fail(n *cluster.Node) EventFunc { return func(w *World) error { w.Fail(n); return nil } }

// randomWorld returns a settled world with four services.
func randomWorld(t *testing.T, r *rand.Rand) *played {
	cpus := make([]int64, 3+r.IntN(4))
	for i := range cpus {
		cpus[i] = 2 + r.Int64N(5)
	}
	p := newPlayed(t, []scheduler.Strategy{scheduler.Spread, scheduler.Pack}[r.IntN(2)], cpus...)
	placements := []swarm.Placement{
		{}, {MaxReplicas: 2}, {Constraints: []string{"node.labels.zone==a"}},
		{Preferences: []swarm.PlacementPreference{{Spread: &swarm.SpreadOver{SpreadDescriptor: "node.labels.zone"}}}},
	}
	for i := range 4 {
		p.play(create(fmt.Sprint("s", i), 1+r.Uint64N(8), float64(r.IntN(4))/2, placements[r.IntN(4)]))
	}
	return p
}

// Why runs the scheduler again, on accounts that it builds from a frame. They must be those of the pass.
func TestEveryPlacementIsExplainedAsDecided(t *testing.T) {
	afterFailures := 0
	for _, seed := range testseed.Range(t, 20) {
		p := randomWorld(t, rand.New(rand.NewPCG(seed, 1)))
		nodes := slices.Collect(p.Snapshot().Nodes())
		p.play(func(w *World) error {
			s := *w.Snapshot().Service("s0")
			s.SpecVersion.Index, s.Spec.TaskTemplate.ForceUpdate = s.Version.Index, 1
			s.Spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: seed % 3,
				Order: []string{"stop-first", "start-first"}[seed%2]}
			return w.Commit(cluster.UpdateOf(&s))
		})
		p.play(fail(nodes[0]))
		p.play(func(w *World) error {
			w.Recover(nodes[0])
			return w.UpdateNodes(func(s *swarm.NodeSpec) { s.Labels["zone"] = "c" }, w.Snapshot().Node(nodes[2].ID))
		})
		p.play(func(w *World) error { return w.SetBehavior(Behavior{Nodes: nodes[1:2], Do: Crash}) })
		for _, f := range p.frames {
			for _, d := range f.Decisions {
				if d.Kind != orchestrator.Place {
					continue
				}
				afterFailures += len(d.Placement.Failing)
				for i, id := range d.Tasks {
					e, err := Why(p.frames, id)
					if err != nil || !e.AsDecided || e.Cause == "" || len(e.Alternatives) == 0 {
						t.Fatalf("seed %d: %s %v\n%+v\nin %v", seed, e.Summary, err, d.Placement, f.Lines())
					}
					got := e.Decision.Winners[0]
					same := func(c scheduler.Choice) bool {
						return c.NodeID == got.NodeID && c.ServiceTasks == got.ServiceTasks && c.ActiveTasks == got.ActiveTasks
					}
					if i == 0 && len(d.Tasks) == d.Placement.Placed && !slices.ContainsFunc(d.Placement.Winners, same) {
						t.Fatalf("seed %d: explained with %+v, decided with %+v", seed, got, d.Placement.Winners)
					}
				}
			}
		}
	}
	if afterFailures == 0 {
		t.Error("no placement depended on failures")
	}
}

func TestWhyNamesTheSmallestChange(t *testing.T) {
	for _, c := range []struct {
		strategy  scheduler.Strategy
		replicas  int
		cpus      float64
		placement swarm.Placement
		want      string
	}{
		{replicas: 2, want: "web.2 went to node2: node2 has the fewest tasks of this service: 0, node1 has 1. " +
			"If the chosen node, node2, had 1 more task of this service, the task would go to node1."},
		{replicas: 1, cpus: 3.5, want: "If node2 had another 0.5 CPU free, the task would go to node2."},
		{replicas: 1, cpus: 2.9,
			want: "If the chosen node, node2, had less than 2.9 CPU free instead of 3, the task would find no node."},
		{
			replicas: 1, placement: swarm.Placement{Constraints: []string{"node.labels.zone==b", "node.labels.disk==ssd"}},
			want: "If node2 had the label disk=ssd, the task would go to node2.",
		},
		{replicas: 3, placement: swarm.Placement{MaxReplicas: 1}, want: "If the service allowed 2 replicas per node"},
		{strategy: scheduler.Pack, replicas: 2, cpus: 1, want: "node1 is the fullest node with room: 50% reserved"},
	} {
		p := newPlayed(t, c.strategy, 2, 3)
		p.play(create("web", uint64(c.replicas), c.cpus, c.placement))
		p.play(create("later", 5, 0, swarm.Placement{}))
		e, err := Why(p.frames, slices.Collect(p.Snapshot().TasksOfSlot("web", c.replicas))[0].ID)
		if err != nil || len(e.Alternatives) == 0 || !strings.Contains(e.Summary+" "+e.Alternatives[0].Text, c.want) {
			t.Errorf("got %s %v, %v\nwant %s", e.Summary, e.Alternatives, err, c.want)
		}
	}
}

// A preview, and the doctor's quicker check of each node, say what then happens.
func TestPredictionsComeTrue(t *testing.T) {
	shortages := 0
	for _, seed := range testseed.Range(t, 40) {
		p := randomWorld(t, rand.New(rand.NewPCG(seed, 2)))
		before := p.Snapshot()
		var last *cluster.Node
		var preview Outcome
		for n, short := range scheduler.NodeLosses(before, p.Now(), orchestrator.BindingVolume) {
			var err error
			if preview, err = p.Preview(fail(n)); err != nil || !preview.Settled || p.Snapshot() != before {
				t.Fatalf("seed %d: %+v, %v", seed, preview, err)
			}
			got, want := make(map[string]int), make(map[string]int)
			for _, s := range short {
				got[s.Service] = s.Replicas
			}
			for _, m := range preview.Moves {
				if m.Kind == KindWait {
					want[m.ServiceID]++
				}
			}
			if last, shortages = n, shortages+len(want); !reflect.DeepEqual(got, want) {
				t.Errorf("seed %d: without %s, NodeLosses says %v, the preview %v", seed, n.Description.Hostname, got, want)
			}
		}
		p.play(fail(last))
		if moves := Moves(before, p.Snapshot()); !slices.Equal(moves, preview.Moves) {
			t.Errorf("seed %d: previewed %v, happened %v", seed, preview.Moves, moves)
		}
	}
	if shortages == 0 {
		t.Error("all replicas always found a place")
	}
}

func TestRefusedEventChangesNothing(t *testing.T) {
	p := randomWorld(t, rand.New(rand.NewPCG(testseed.First(t)+1, 3)))
	// The refusal reloads the planner, which renews outdated reasons of pending tasks. So does a clone.
	p.World = p.Clone()
	p.Step()
	want, _ := p.Snapshot().Digest()
	_, err := p.Do(EventFunc(func(w *World) error {
		w.Fail(slices.Collect(w.Snapshot().Nodes())...)
		return errors.Join(create("new", 1, 0, swarm.Placement{})(w), create("s0", 1, 0, swarm.Placement{})(w))
	}))
	f, happened := p.Step()
	if got, _ := p.Snapshot().Digest(); !errors.Is(err, cluster.ErrExists) || happened || got != want {
		t.Errorf("after the error %v: %v", err, f.Lines())
	}
}

func TestRestartAfterACrashNamesItsDelay(t *testing.T) {
	p := newPlayed(t, "", 1)
	p.play(func(w *World) error { return w.SetBehavior(Behavior{Do: Crash}) })
	p.play(create("web", 1, 0, swarm.Placement{}))
	var reasons []string
	for _, f := range p.frames {
		for _, d := range f.Decisions {
			if d.Kind == orchestrator.Release {
				reasons = append(reasons, d.Reason)
			}
		}
	}
	if !slices.Equal(slices.Compact(reasons), []string{"the restart delay has passed"}) {
		t.Errorf("the tasks may start because: %q", reasons)
	}
}

func TestRestartThatIsDueAnywayIsNoMove(t *testing.T) {
	p := newPlayed(t, "", 1)
	p.play(func(w *World) error { return w.SetBehavior(Behavior{Do: Reject}) })
	p.play(create("web", 1, 0, swarm.Placement{}))
	if out, err := FromFrame(p.Frame(), Options{}).Preview(); err != nil || out.Seconds == 0 || len(out.Moves) > 0 {
		t.Errorf("%+v, %v", out, err)
	}
}

// With start-first, a task on a drained node waits minutes for a replacement that does not come to run.
func TestPreviewPlaysADrainToItsEnd(t *testing.T) {
	for _, cpus := range [][]int64{{1}, {1, 1}} { // the replacement finds no node, or hangs
		p := newPlayed(t, scheduler.Spread, cpus...)
		p.play(create("web", 1, 0, swarm.Placement{}))
		old := slices.Collect(p.Snapshot().Tasks())[0]
		out, err := p.Preview(EventFunc(func(w *World) error {
			s := *w.Snapshot().Service("web")
			s.Spec.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst}
			drain := func(spec *swarm.NodeSpec) { spec.Availability = swarm.NodeAvailabilityDrain }
			return errors.Join(w.Commit(cluster.UpdateOf(&s)), w.SetBehavior(Behavior{Do: Hang}),
				w.UpdateNodes(drain, w.Snapshot().Node(old.NodeID)))
		}))
		if err != nil {
			t.Fatal(err)
		}
		if state := out.After.Task(old.ID).Status.State; !out.Settled || state != swarm.TaskStateShutdown {
			t.Errorf("%d nodes: settled: %t; the task on the drained node is %s", len(cpus), out.Settled, state)
		}
	}
}
