package simulate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

const mib = 1 << 20

// measured returns a world of nodes with 1 GiB, and the service web whose replicas use that many MiB.
func measured(t *testing.T, nodes int, replicas uint64, use int64) *played {
	p := newPlayed(t, scheduler.Spread, slices.Repeat([]int64{4}, nodes)...)
	p.play(create("web", replicas, 0, swarm.Placement{}))
	p.uses("web", use)
	return p
}

func (p *played) uses(service string, use int64) {
	p.play(func(w *World) error { w.MeasureMemory(service, use*mib); return nil })
}

func (p *played) edit(service string, edit func(*swarm.ServiceSpec)) {
	p.play(func(w *World) error {
		s := *w.Snapshot().Service(service)
		s.SpecVersion.Index = s.Version.Index
		edit(&s.Spec)
		return w.Commit(cluster.UpdateOf(&s))
	})
}

func (p *played) scale(service string, replicas uint64) {
	p.edit(service, func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas} })
}

func (p *played) node(name string) *cluster.Node {
	nodes, err := FindNodes(p.Frame(), name)
	if err != nil {
		p.t.Fatal(err)
	}
	return nodes[0]
}

// want checks the running tasks of a service on each node, and how many wait. It returns the reason of one that waits.
func (p *played) want(service string, waiting int, running ...int) (reason string) {
	p.t.Helper()
	got, pending := make([]int, len(running)), 0
	for t := range p.Snapshot().TasksOfService(service) {
		if Waiting(t) {
			pending, reason = pending+1, t.Status.Err
		}
		for i := range got {
			if t.Running() && NodeName(p.Snapshot(), t.NodeID) == fmt.Sprint("node", i+1) {
				got[i]++
			}
		}
	}
	if pending != waiting || !slices.Equal(got, running) {
		p.t.Fatalf("%s: %v run and %d wait (%s), want %v and %d", service, got, pending, reason, running, waiting)
	}
	return reason
}

// extremes returns the most containers that a node has had at once, and the fewest replicas that have served.
func extremes(frames []Frame) (most, fewest int) {
	fewest = MaxTasks
	for _, f := range frames {
		containers, serving := map[string]int{}, 0
		for t := range f.Snapshot.Tasks() {
			if t.Live() && (t.DesiredState == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateRunning) {
				containers[t.NodeID]++
				most = max(most, containers[t.NodeID])
			}
			if t.Running() {
				serving++
			}
		}
		fewest = min(fewest, serving)
	}
	return most, fewest
}

func TestScalingStartsOnlyWhatFits(t *testing.T) {
	p := measured(t, 3, 4, 300)
	p.scale("web", 12)
	reason := p.want("web", 3, 3, 3, 3)
	const want = "no suitable node (insufficient memory on 3 nodes); a replica needs about 300 MiB, " +
		"and there is room for 124 MiB on node1, 124 MiB on node2, 124 MiB on node3; it starts once"
	if !strings.HasPrefix(reason, want) {
		t.Errorf("the reason is %q", reason)
	}
	before := p.Snapshot().Index()
	p.uses("web", 310)
	if p.Snapshot().Index() != before {
		t.Error("other amounts alone were written to the store")
	}
	p.uses("web", 250)
	p.want("web", 0, 4, 4, 4)
}

func TestFailoverAndDrainStartOnlyWhatFits(t *testing.T) {
	drain := func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityDrain }
	for name, remove := range map[string]func(*World, *cluster.Node) error{
		"failure": func(w *World, n *cluster.Node) error { w.Fail(n); return nil },
		"drain":   func(w *World, n *cluster.Node) error { return w.UpdateNodes(drain, n) },
	} {
		t.Run(name, func(t *testing.T) {
			p := measured(t, 3, 6, 400)
			p.play(func(w *World) error { return remove(w, p.node("node3")) })
			p.want("web", 2, 2, 2, 0)
			p.play(func(w *World) error {
				return w.Join(Machine{Description: swarm.NodeDescription{Resources: swarm.Resources{MemoryBytes: 1 << 30}}})
			})
			p.want("web", 0, 2, 2, 0, 2)
		})
	}
}

func TestFirstReplicaStartsWhereMostRoomIs(t *testing.T) {
	p := measured(t, 2, 3, 300)
	p.play(create("small", 0, 0, swarm.Placement{}))
	p.play(create("tiny", 5, 0, swarm.Placement{Constraints: []string{"node.labels.zone==b"}}))
	p.uses("small", 900)
	p.scale("small", 2) // the ranking prefers node1, which has fewer tasks but less room
	p.want("small", 1, 0, 1)
}

func TestDeclaredMemoryLowersTheEstimate(t *testing.T) {
	for name, c := range map[string]struct {
		resources swarm.ResourceRequirements
		running   int
	}{
		"nothing":              {running: 2},
		"a lower reservation":  {swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 200 * mib}}, 5},
		"a higher reservation": {swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 600 * mib}}, 1},
		"a lower limit":        {swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 300 * mib}}, 3},
		"a higher limit":       {swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: 900 * mib}}, 2},
		"only CPUs": {swarm.ResourceRequirements{
			Limits: &swarm.Limit{NanoCPUs: 1e9}, Reservations: &swarm.Resources{NanoCPUs: 1e6},
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			p := measured(t, 1, 1, 400)
			p.edit("web", func(s *swarm.ServiceSpec) { s.TaskTemplate.Resources = &c.resources })
			p.scale("web", 9)
			p.want("web", 9-c.running, c.running)
		})
	}
}

func TestUpdateMakesItsOwnRoom(t *testing.T) {
	for name, c := range map[string]struct {
		order       string
		parallelism uint64
		replicas    uint64
		use         int64
		// At most that many containers run on a node, and at least that many replicas serve.
		most, fewest int
		stopsFirst   bool
	}{
		"start-first with room":        {"start-first", 1, 4, 300, 3, 4, false},
		"start-first with room for 2":  {"start-first", 0, 4, 300, 3, 4, false},
		"start-first on full nodes":    {"start-first", 1, 4, 400, 2, 3, true},
		"all at once on full nodes":    {"start-first", 0, 4, 400, 2, 3, true},
		"start-first on overfull ones": {"start-first", 2, 4, 700, 2, 3, true},
		"stop-first on overfull ones":  {"stop-first", 1, 4, 700, 2, 3, false},
		"an only replica moves":        {"start-first", 1, 1, 700, 1, 1, false},
		"an only replica is too large": {"start-first", 1, 1, 2000, 1, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			p := measured(t, 2, c.replicas, c.use)
			from := len(p.frames)
			p.edit("web", func(s *swarm.ServiceSpec) {
				s.TaskTemplate.ForceUpdate, s.UpdateConfig = 1, &swarm.UpdateConfig{Order: c.order, Parallelism: c.parallelism}
			})
			if u := p.Snapshot().Service("web").UpdateStatus; u.State != swarm.UpdateStateCompleted {
				t.Fatalf("the update is %s: %s", u.State, u.Message)
			}
			if most, fewest := extremes(p.frames[from:]); most != c.most || fewest != c.fewest {
				t.Errorf("a node had up to %d containers, and down to %d replicas served", most, fewest)
			}
			stopsFirst := func(d orchestrator.Decision) bool { return d.StopsFirst }
			saysSo := func(f Frame) bool { return slices.ContainsFunc(f.Decisions, stopsFirst) }
			if got := slices.ContainsFunc(p.frames, saysSo); got != c.stopsFirst {
				t.Errorf("a decision to stop first: %v", got)
			}
		})
	}
}

func TestUpdateReachesAllReplicasWhileSomeWait(t *testing.T) {
	for _, order := range []string{"start-first", "stop-first"} {
		p := measured(t, 2, 2, 400)
		p.scale("web", 7)
		from := len(p.frames)
		p.edit("web", func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ForceUpdate, s.UpdateConfig = 1, &swarm.UpdateConfig{Order: order, Parallelism: 1}
		})
		p.want("web", 3, 2, 2)
		for task := range p.Snapshot().Tasks() {
			if task.Wanted() && task.Spec.ForceUpdate == 0 {
				t.Errorf("%s: web.%d was not updated", order, task.Slot)
			}
		}
		if most, fewest := extremes(p.frames[from:]); most != 2 || fewest != 3 {
			t.Errorf("%s: a node had up to %d containers, and down to %d replicas served", order, most, fewest)
		}
	}
}

func TestGlobalServiceStartsOnFullNodesAndUpdatesThere(t *testing.T) {
	p := measured(t, 1, 2, 500)
	p.play(func(w *World) error {
		s := &cluster.Service{}
		s.ID, s.Spec.Name, s.Spec.Mode.Global = "agent", "agent", &swarm.GlobalService{}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "agent"}
		return w.Commit(cluster.CreateOf(s))
	})
	p.uses("agent", 600)
	p.play(func(w *World) error {
		return w.Join(Machine{Description: swarm.NodeDescription{Resources: swarm.Resources{MemoryBytes: 100 * mib}}})
	})
	p.want("agent", 0, 1, 1)
	from := len(p.frames)
	p.edit("agent", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ForceUpdate, s.UpdateConfig = 1, &swarm.UpdateConfig{Order: "start-first", Parallelism: 1}
	})
	most, _ := extremes(p.frames[from:])
	if u := p.Snapshot().Service("agent").UpdateStatus; u.State != swarm.UpdateStateCompleted || most != 3 {
		t.Errorf("the update is %s (%s), with up to %d containers on a node", u.State, u.Message, most)
	}
}

func TestRebalanceMovesOnlyWhatFits(t *testing.T) {
	p := measured(t, 1, 6, 150)
	p.play(func(w *World) error {
		return w.Join(Machine{Description: swarm.NodeDescription{Resources: swarm.Resources{MemoryBytes: 200 * mib}}})
	})
	if moves := orchestrator.Rebalance(p.Snapshot(), p.Now(), nil).Moves; len(moves) != 1 {
		t.Errorf("%d replicas move to a node with room for one", len(moves))
	}
}

func TestUnmeasuredReplicasWaitAndKeepTheirReason(t *testing.T) {
	p := measured(t, 1, 1, 400)
	p.scale("web", 3)
	known := p.want("web", 1, 2)
	p.play(func(w *World) error { w.MeasureMemory("web", cluster.Unmeasured); return nil })
	if reason := p.want("web", 1, 2); reason != known {
		t.Errorf("the reason became %q", reason)
	}
	p.scale("web", 4)
	if reason := p.want("web", 2, 2); !strings.Contains(reason, "has measured") {
		t.Errorf("a new replica waits with the reason %q", reason)
	}
	p.uses("web", 100)
	p.want("web", 0, 4)
}

func TestPlacementsStayWhereEverythingFits(t *testing.T) {
	for _, seed := range testseed.Range(t, 10) {
		var placements [2][]string
		for i, use := range []int64{0, 5} {
			r := rand.New(rand.NewPCG(seed, 2))
			p := randomWorld(t, r)
			for s := range 4 {
				p.uses(fmt.Sprint("s", s), use)
			}
			p.scale("s1", 5+r.Uint64N(20))
			p.edit("s0", func(s *swarm.ServiceSpec) {
				s.TaskTemplate.ForceUpdate = 1
				s.UpdateConfig = &swarm.UpdateConfig{Parallelism: seed % 3, Order: []string{"stop-first", "start-first"}[seed%2]}
			})
			p.play(fail(p.node("node1")))
			for task := range p.Snapshot().Tasks() {
				placements[i] = append(placements[i], fmt.Sprint(task.ID, task.NodeID, task.Status.State, task.Status.Err))
			}
		}
		if !slices.Equal(placements[0], placements[1]) {
			t.Errorf("seed %d: without measurements %v\nwith them %v", seed, placements[0], placements[1])
		}
	}
}

// fewestOf returns the fewest replicas of a service that have run at once.
func fewestOf(frames []Frame, service string) int {
	fewest := MaxTasks
	for _, f := range frames {
		tasks := slices.Collect(f.Snapshot.TasksOfService(service))
		fewest = min(fewest, len(slices.DeleteFunc(tasks, func(t *cluster.Task) bool { return !t.Running() })))
	}
	return fewest
}

func startFirst(s *swarm.ServiceSpec) {
	s.UpdateConfig = &swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1}
}

func (p *played) drain(node string) {
	p.play(func(w *World) error {
		return w.UpdateNodes(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityDrain }, p.node(node))
	})
}

func TestServicesOfAStackTakeTurnsWithTheSpareMemory(t *testing.T) {
	p, names := newPlayed(t, scheduler.Spread, 4), []string{"a", "b", "c"}
	for _, name := range names {
		p.play(create(name, 1, 0, swarm.Placement{}))
		p.uses(name, 230)
	}
	from := len(p.frames)
	p.play(func(w *World) error {
		var changes []cluster.Change
		for _, name := range names {
			s := *w.Snapshot().Service(name)
			s.SpecVersion.Index, s.Spec.TaskTemplate.ForceUpdate = s.Version.Index, 1
			startFirst(&s.Spec)
			changes = append(changes, cluster.UpdateOf(&s))
		}
		return w.Commit(changes...)
	})
	for _, name := range names {
		state := p.Snapshot().Service(name).UpdateStatus.State
		if fewest := fewestOf(p.frames[from:], name); fewest != 1 || state != swarm.UpdateStateCompleted {
			t.Errorf("the update of %s is %s, and left %d replicas running", name, state, fewest)
		}
	}
}

func TestDrainKeepsAnOnlyReplicaUp(t *testing.T) {
	p := measured(t, 2, 1, 500)
	p.play(create("other", 1, 0, swarm.Placement{}))
	p.uses("other", 600)
	p.edit("web", startFirst)
	from := len(p.frames)
	p.drain("node1")
	if p.want("web", 0, 0, 1); fewestOf(p.frames[from:], "web") != 1 {
		t.Error("the replica stopped before its replacement ran")
	}
}

func TestDrainWaitsForANewLeadersMeasurements(t *testing.T) {
	p := measured(t, 2, 2, 10)
	p.edit("web", startFirst)
	p.play(func(w *World) error { w.MeasureMemory("web", cluster.Unmeasured); return nil })
	p.drain("node1")
	p.want("web", 1, 1, 1)
	p.uses("web", 10)
	p.want("web", 0, 0, 2)
}

func TestReservationWaitsForNoMeasurement(t *testing.T) {
	p := measured(t, 1, 1, 10)
	p.edit("web", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 20 * mib}}
	})
	p.play(func(w *World) error { w.MeasureMemory("web", cluster.Unmeasured); return nil })
	p.scale("web", 3)
	p.want("web", 0, 3)
}

// createGroup creates a placement group with one replica of db and two of web.
func createGroup(w *World) error {
	var changes []cluster.Change
	for i, name := range []string{"db", "web"} {
		s := &cluster.Service{}
		s.ID, s.Spec.Name = name, name
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(i + 1))}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: name}
		s.Spec.Labels = map[string]string{cluster.LabelPlacementGroup: `{"name":"g"}`, cluster.LabelStack: "s"}
		changes = append(changes, cluster.CreateOf(s))
	}
	return w.Commit(changes...)
}

// The data of its replicas is there.
func TestCrashedPlacementGroupStaysOnItsFullNode(t *testing.T) {
	p := newPlayed(t, scheduler.Spread, 4, 4)
	p.play(createGroup)
	p.play(create("other", 1, 0, swarm.Placement{Constraints: []string{"node.hostname==node1"}}))
	p.uses("other", 900)
	p.uses("web", 400)
	p.play(func(w *World) error {
		for task := range w.Snapshot().Tasks() {
			if task.ServiceID != "other" {
				if err := failTask(task, "")(w); err != nil {
					return err
				}
			}
		}
		return nil
	})
	p.want("db", 0, 1, 0)
	p.want("web", 0, 2, 0)
}

func TestPlacementGroupFailsOverToTheNodeWithRoom(t *testing.T) {
	for _, c := range []struct {
		onNode2, waiting int
		running          []int
	}{{5, 0, []int{0, 2}}, {330, 1, []int{1, 0}}} {
		p := newPlayed(t, scheduler.Spread, 4, 4, 4)
		on := func(node string) swarm.Placement {
			return swarm.Placement{Constraints: []string{"node.hostname==" + node}}
		}
		p.play(create("one", 1, 0, on("node1")))
		p.play(create("three", 3, 0, on("node2")))
		p.play(createGroup)
		for name, use := range map[string]int{"one": 900, "three": c.onNode2, "db": 50, "web": 400} {
			p.uses(name, int64(use))
		}
		p.play(fail(p.node("node3")))
		p.want("web", c.waiting, c.running...)
	}
}

// release gives a service another image, whose tasks behave in that way.
func (p *played) release(service, image string, do Action, config swarm.UpdateConfig) {
	p.play(func(w *World) error { return w.SetBehavior(Behavior{Image: image, Do: do}) })
	p.edit(service, func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec, s.UpdateConfig = &swarm.ContainerSpec{Image: image}, &config
	})
}

func TestNextReleaseWaitsForTheMemoryOfAHungOne(t *testing.T) {
	p, config := measured(t, 1, 1, 400), swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1}
	from := len(p.frames)
	p.release("web", "v2", Hang, config)
	p.play(func(w *World) error { // as the API does, it clears the status
		s := *w.Snapshot().Service("web")
		s.SpecVersion.Index, s.UpdateStatus = s.Version.Index, nil
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "v3"}
		return w.Commit(cluster.UpdateOf(&s))
	})
	if u := p.Snapshot().Service("web").UpdateStatus; u.State != swarm.UpdateStateCompleted {
		t.Errorf("the update is %s: %s", u.State, u.Message)
	}
	if fewestOf(p.frames[from:], "web") != 1 {
		t.Error("the only replica stopped before its replacement ran")
	}
}

func TestCorrectedReleaseGetsThePlaceOfAHungOne(t *testing.T) {
	p, config := measured(t, 1, 2, 700), swarm.UpdateConfig{Parallelism: 1}
	p.release("web", "v2", Hang, config)
	p.want("web", 0, 1)
	p.release("web", "v3", Obey, config)
	p.want("web", 0, 2)
}

func failTask(t *cluster.Task, cause cluster.Cause) EventFunc {
	return func(w *World) error {
		return w.Commit(cluster.PatchTask(t.ID, cluster.TaskPatch{
			Status:  &swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: w.Now()},
			Details: &cluster.StatusDetails{Cause: cause},
		}))
	}
}

func TestCrashedReplicaKeepsItsPlaceUnlessMemoryKilledIt(t *testing.T) {
	for cause, running := range map[cluster.Cause]int{"": 2, cluster.CauseNodeMemory: 1} {
		// The older service waits for any memory that becomes free.
		p := newPlayed(t, scheduler.Spread, 4)
		p.play(create("older", 1, 0, swarm.Placement{}))
		p.play(create("web", 2, 0, swarm.Placement{}))
		p.uses("web", 600)
		p.uses("older", 100)
		p.scale("older", 2)
		p.play(failTask(slices.Collect(p.Snapshot().TasksOfService("web"))[0], cause))
		p.want("web", 2-running, running)
		p.want("older", running-1, 3-running)
	}
}

func TestKilledReplacementWaitsQuietly(t *testing.T) {
	p := measured(t, 1, 1, 400)
	p.release("web", "v2", Hang, swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1})
	p.uses("web", 700)
	for task := range p.Snapshot().Tasks() {
		if !task.Running() {
			p.Schedule(p.Now(), failTask(task, cluster.CauseNodeMemory))
		}
	}
	steps := 0
	for range p.Until(p.Now().Add(2 * time.Minute)) {
		if steps++; steps > 500 {
			t.Fatal("the passes do not end")
		}
	}
	if fewestOf([]Frame{p.Frame()}, "web") == 0 {
		t.Error("the old replica has stopped")
	}
}

func TestHungUpdateOfAnotherServiceHoldsUpOnlyBriefly(t *testing.T) {
	p, config := measured(t, 1, 1, 300), swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1}
	p.play(create("api", 1, 0, swarm.Placement{}))
	p.uses("api", 300)
	p.release("web", "v2", Hang, config)
	p.release("api", "v3", Obey, config)
	if u := p.Snapshot().Service("api").UpdateStatus; u.State != swarm.UpdateStateCompleted {
		t.Errorf("the update is %s: %s", u.State, u.Message)
	}
}

func TestReplicaReturnsToANodeOnWhichItNearlyFits(t *testing.T) {
	for use, running := range map[int64]int{520: 2, 540: 1} {
		p := measured(t, 1, 2, use)
		p.drain("node1")
		p.play(func(w *World) error {
			return w.UpdateNodes(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityActive }, p.node("node1"))
		})
		p.want("web", 2-running, running)
		p.scale("web", 3)
		p.want("web", 3-running, running)
	}
}

func TestRollbackRestoresAReplicaThatNearlyFits(t *testing.T) {
	p, config := measured(t, 1, 2, 520), swarm.UpdateConfig{Parallelism: 1}
	p.release("web", "large", Hang, config)
	for task := range p.Snapshot().Tasks() {
		if task.Live() && !task.Running() {
			p.play(failTask(task, cluster.CauseNodeMemory))
		}
	}
	p.want("web", 1, 1)
	p.play(func(w *World) error {
		s := *w.Snapshot().Service("web")
		s.SpecVersion.Index, s.UpdateStatus = s.Version.Index, nil
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "web"}
		return w.Commit(cluster.UpdateOf(&s))
	})
	p.want("web", 0, 2)
}

func TestReasonCountsAllNodesThatLackMemory(t *testing.T) {
	p := measured(t, 3, 5, 400)
	p.scale("web", 7) // only one node gets a task
	if reason := p.want("web", 1, 2, 2, 2); !strings.Contains(reason, "insufficient memory on 3 nodes") {
		t.Errorf("the reason is %q", reason)
	}
}

func TestOnlyReplicaStartsWithItsVolumeOnAFullNode(t *testing.T) {
	p := measured(t, 2, 1, 2000)
	p.edit("web", func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Image: "web", Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
		}
	})
	p.scale("web", 0)
	p.play(create("other", 1, 0, swarm.Placement{Constraints: []string{"node.hostname==node1"}}))
	p.uses("other", 900)
	p.scale("web", 1)
	p.want("web", 0, 1, 0)
}

func TestNoReplicaStopsFirstBeforeItIsMeasured(t *testing.T) {
	p := measured(t, 1, 1, 10)
	p.play(func(w *World) error { w.MeasureMemory("web", cluster.Unmeasured); return nil })
	from := len(p.frames)
	p.release("web", "v2", Obey, swarm.UpdateConfig{Order: swarm.UpdateOrderStartFirst, Parallelism: 1})
	p.want("web", 1, 1)
	p.uses("web", 10)
	if p.want("web", 0, 1); fewestOf(p.frames[from:], "web") != 1 {
		t.Error("the only replica stopped before its replacement ran")
	}
}

func TestStartFirstDrainStartsOnlyWhatFits(t *testing.T) {
	p := measured(t, 3, 6, 400)
	p.edit("web", startFirst)
	p.drain("node3")
	p.want("web", 2, 2, 2, 0)
}

func TestMeasuredTaskTakesWhatItUses(t *testing.T) {
	p := measured(t, 1, 1, 400)
	p.play(func(w *World) error {
		m := *w.Snapshot().Memory()
		m.Tasks = map[string]int64{slices.Collect(w.Snapshot().Tasks())[0].ID: 100 * mib}
		w.state.SetMemory(&m)
		return nil
	})
	p.scale("web", 4)
	p.want("web", 1, 3)
}
