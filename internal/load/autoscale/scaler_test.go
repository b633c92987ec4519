package autoscale

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// model is a service with one queue of work, whose replicas each have a node. They start two seconds after they are
// wanted, and serve at most one core each.
type model struct {
	t      *testing.T
	state  *cluster.State
	svc    *cluster.Service
	tasks  []*cluster.Task
	ids    int
	now    time.Time
	h      *usage.History
	scaler Scaler
	// queue is the work that waits, in seconds of a core. Clients give up after five seconds.
	queue float64

	// limit is the replicas' CPU limit, 0 for none. cores is the size of the nodes.
	limit, cores float64
	// edit changes the sample of the task in a slot, and may drop it.
	edit func(slot int, age time.Duration, use *usage.Replica) (send bool)

	last    Decision
	changes []int
}

const modelNodes = 16

func newModel(t *testing.T, policy string, replicas int) *model {
	m := &model{t: t, state: cluster.NewState(), svc: &cluster.Service{}, now: time.Unix(1e9, 0), cores: 4}
	m.h = usage.NewHistory(m.now)
	m.svc.ID, m.svc.Spec.Name, m.svc.Spec.Labels = "web", "web", map[string]string{cluster.LabelAutoscale: policy}
	m.svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(replicas))}
	m.svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
	m.commit(cluster.CreateOf(m.svc))
	for i := range modelNodes {
		n := &cluster.Node{}
		n.ID, n.Status.State, n.Spec.Availability = nodeOf(i+1), swarm.NodeStateReady, swarm.NodeAvailabilityActive
		n.Description.Hostname = n.ID
		m.commit(cluster.CreateOf(n))
	}
	return m
}

func nodeOf(slot int) string { return fmt.Sprint("node", slot) }

func (m *model) commit(c cluster.Change) {
	txn := &cluster.Txn{Time: m.now, Changes: []cluster.Change{c}}
	if _, err := m.state.Apply(txn, m.state.Snapshot().Index()+1); err != nil {
		m.t.Fatal(err)
	}
	m.svc = m.state.Snapshot().Service("web")
}

func (m *model) update(edit func(*cluster.Service)) {
	next := *m.svc
	edit(&next)
	m.commit(cluster.UpdateOf(&next))
}

func (m *model) setLimit(cores float64) {
	m.limit = cores
	m.update(func(s *cluster.Service) {
		s.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: int64(cores * 1e9)}}
	})
}

func (m *model) replicas() int { return settings.Replicas(&m.svc.Spec) }

func (m *model) newTask(slot int) *cluster.Task {
	t := &cluster.Task{AppliedAt: m.now}
	m.ids++
	t.ID, t.ServiceID, t.Slot, t.NodeID = fmt.Sprint("task", m.ids), "web", slot, nodeOf(slot)
	t.DesiredState, t.Status.State = swarm.TaskStateRunning, swarm.TaskStateStarting
	m.commit(cluster.CreateOf(t))
	return t
}

func (m *model) setTask(slot int, edit func(*cluster.Task)) {
	next := *m.state.Snapshot().Task(m.tasks[slot-1].ID)
	next.AppliedAt = m.now
	edit(&next)
	m.commit(cluster.UpdateOf(&next))
	m.tasks[slot-1] = &next
}

// replace ends the task of a slot in a state, and starts another.
func (m *model) replace(slot int, state swarm.TaskState) {
	m.setTask(slot, func(t *cluster.Task) { t.DesiredState, t.Status.State = swarm.TaskStateShutdown, state })
	m.tasks[slot-1] = m.newTask(slot)
}

// run plays some seconds under a steady load, in cores.
func (m *model) run(seconds int, load float64) {
	for range seconds {
		m.step(load)
	}
}

func (m *model) step(load float64) {
	m.now = m.now.Add(time.Second)
	for len(m.tasks) < m.replicas() {
		m.tasks = append(m.tasks, m.newTask(len(m.tasks)+1))
	}
	for ; len(m.tasks) > m.replicas(); m.tasks = m.tasks[:len(m.tasks)-1] {
		m.commit(cluster.RemoveOf(m.tasks[len(m.tasks)-1]))
	}
	running := 0.0
	for i, t := range m.tasks {
		if t.Status.State == swarm.TaskStateStarting && m.now.Sub(t.AppliedAt) >= 2*time.Second {
			m.setTask(i+1, func(t *cluster.Task) { t.Status.State = swarm.TaskStateRunning })
		}
		if m.tasks[i].Running() {
			running++
		}
	}
	m.sample(load, running)
	snap := m.state.Snapshot()
	steps := m.scaler.Observe(m.h, snap, m.now)
	m.scaler.Decide(snap, steps, m.now)
	if m.last = steps[0].Decision; m.last.Replicas != m.replicas() {
		m.checkReplay(steps[0])
		m.changes = append(m.changes, m.last.Replicas)
		m.commit(cluster.UpdateOf(m.svc.Scaled(m.last.Replicas, m.last.Reason, m.now)))
	}
}

func (m *model) sample(load, running float64) {
	most, k := min(1, m.cores), usage.Known
	if m.limit > 0 {
		most = m.limit
	}
	served := min(m.queue+load, running*most)
	m.queue = min(m.queue+load-served, 5*served)
	for i, t := range m.tasks {
		cpu := served / running
		// A request takes 20 ms of a core, and its connection is open for 2 s longer than it waits.
		use := usage.Replica{
			CPU: k(cpu), CPULimit: k(m.limit), Throttled: k(0), ThrottledTime: k(0),
			NewConnections: k(50 * cpu), OpenConnections: k((100*served + 50*m.queue) / running),
		}
		if m.limit > 0 && m.queue > 0 {
			use.Throttled, use.ThrottledTime = k(1), k(1-m.limit)
		}
		if t.Running() && (m.edit == nil || m.edit(i+1, m.now.Sub(t.AppliedAt), &use)) {
			m.h.Add(m.state.Snapshot(), m.now, t.NodeID, usage.Report{
				Node: usage.Node{CPUs: k(m.cores), Busy: use.CPU}, Tasks: []usage.TaskSample{{ID: t.ID, Use: use}},
			})
		}
	}
}

// checkReplay checks that the input has all that the decision depends on.
func (m *model) checkReplay(step Step) {
	var read Step
	text, err := json.Marshal(step)
	if err == nil {
		err = json.Unmarshal(text, &read)
	}
	if again, _ := Decide(read.Input); err != nil || again != step.Decision {
		m.t.Errorf("decided %v, and from JSON %v (%v)", step.Decision, again, err)
	}
}

// want checks the changes since the last call, and the present decision.
func (m *model) want(code Code, says string, changes ...int) {
	m.t.Helper()
	if m.last.Code != code || !strings.Contains(m.last.String(), says) || !slices.Equal(m.changes, changes) {
		m.t.Errorf("changed to %v, now %s %q; want %v, %s ...%s...", m.changes, m.last.Code, m.last, changes, code, says)
	}
	m.changes = nil
}

const usual = "min=2,max=12,cpu=0.5"

func TestThreefoldLoad(t *testing.T) {
	for name, c := range map[string]struct {
		policy      string
		limit, load float64
	}{
		"replicas with room":        {"min=2,max=16,cpu=0.25", 0, 0.5},
		"replicas that fill a core": {"min=2,max=16,cpu=0.5", 0, 1},
		"replicas with a limit":     {"min=2,max=16,cpu=0.25", 0.5, 0.5},
		"connections":               {"min=2,max=16,connections=25", 0, 0.5},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, c.policy, 2)
			m.setLimit(c.limit)
			m.run(60, c.load)
			m.want(Fits, "holds at 2")
			if m.run(6, 3*c.load); m.replicas() == 2 {
				t.Errorf("after 6 s: %s", m.last)
			}
			// Replicas that were full have a queue to empty, for which it may take more than the load needs.
			if m.run(20, 3*c.load); m.replicas() < 6 || m.replicas() > 6 && c.load*3 < 2 && c.limit == 0 {
				t.Errorf("after 26 s: %v, %s", m.changes, m.last)
			}
			if m.run(320, 3*c.load); m.replicas() != 6 || len(m.changes) > 4 {
				t.Errorf("in the end: %v, %s", m.changes, m.last)
			}
		})
	}
}

func TestItShrinksToTheHighestNeedOfTheDelay(t *testing.T) {
	m := newModel(t, usual, 10)
	m.run(60, 5)
	m.run(100, 0.2)
	m.run(10, 2)
	m.run(180, 0.2)
	m.want(Delays, "scaling down in 1")
	m.run(20, 0.2)
	m.want(Delays, "holds at 4", 4)
	m.run(300, 0.2)
	m.want(Fits, "holds at 2: at the minimum", 2)
}

func TestAShortDelayShrinksInOneStep(t *testing.T) {
	m := newModel(t, usual+",shrink-after=10s", 10)
	m.run(60, 5)
	m.run(13, 0.2)
	m.want(Fits, "minimum", 2)
	m.run(60, 0.2)
	m.want(Fits, "minimum")
}

func TestATargetAtTheLimitIsSteady(t *testing.T) {
	m := newModel(t, usual, 2)
	m.setLimit(0.5)
	m.run(400, 2.9)
	m.changes = nil
	m.run(700, 2.9)
	m.want(Fits, "holds at 8: a load of 2.90 cores at 0.4 per replica")
}

func busyStart(_ int, age time.Duration, use *usage.Replica) bool {
	if age < 20*time.Second {
		use.CPU = usage.Known(3)
	}
	return true
}

func TestBusyStartsChangeNothing(t *testing.T) {
	m := newModel(t, "min=4,max=12,cpu=0.5", 4)
	m.edit = busyStart
	m.run(10, 1)
	m.want(Starting, "no replica has finished starting")
	m.run(50, 1)
	for slot := range 4 {
		m.replace(slot+1, swarm.TaskStateShutdown)
		m.run(5, 1)
	}
	m.run(40, 1)
	m.want(Fits, "holds at 4")
}

// With start-first, each slot has two tasks that run: the new one starts, and the old one finishes its work.
func TestStartFirstChangesNothing(t *testing.T) {
	m := newModel(t, "min=4,max=12,cpu=0.5", 4)
	m.run(40, 2)
	old := slices.Clone(m.tasks)
	for slot := range old {
		m.replace(slot+1, swarm.TaskStateRunning)
	}
	m.edit = busyStart
	for range 60 {
		for _, task := range old {
			sample := usage.TaskSample{ID: task.ID, Use: usage.Replica{CPU: usage.Known(0.5)}}
			m.h.Add(m.state.Snapshot(), m.now, task.NodeID, usage.Report{Tasks: []usage.TaskSample{sample}})
		}
		m.step(2)
	}
	m.want(Fits, "holds at 4")
}

// An older leader stores the label without a look at it.
func TestReplicasWithLocalVolumesAreLeftAlone(t *testing.T) {
	m := newModel(t, "max=12,cpu=0.5,shrink-after=10s", 3)
	m.update(func(s *cluster.Service) {
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
		}
	})
	m.run(40, 0.1)
	m.run(40, 2.5)
	m.want(HasVolume, "holds at 3: its replicas keep data in the local volume data")
}

func TestItGrowsButDoesNotShrinkDuringAnUpdate(t *testing.T) {
	for _, state := range []swarm.UpdateState{
		swarm.UpdateStateUpdating, swarm.UpdateStatePaused, swarm.UpdateStateRollbackStarted,
	} {
		m := newModel(t, usual+",shrink-after=20s", 2)
		m.update(func(s *cluster.Service) { s.UpdateStatus = &swarm.UpdateStatus{State: state} })
		m.run(10, 0.5)
		m.run(30, 2)
		m.run(60, 0.1)
		m.want(Updating, "during an update", 4)
		m.update(func(s *cluster.Service) { s.UpdateStatus = nil })
		m.run(2, 0.1)
		m.want(Fits, "minimum", 2)
	}
}

func TestCrashingReplicasDoNotDriveItUp(t *testing.T) {
	for crashing, code := range map[int]Code{1: Fits, 3: Failing, 4: Failing} {
		m := newModel(t, "min=4,max=12,cpu=0.5", 4)
		m.run(40, 0.9)
		m.edit = busyStart
		for range 20 {
			for slot := range crashing {
				m.replace(slot+1, swarm.TaskStateFailed)
			}
			m.run(10, 0.9)
		}
		m.want(code, "holds at 4")
	}
}

func TestPendingReplicasStopGrowingButNotShrinking(t *testing.T) {
	m := newModel(t, usual, 4)
	m.run(10, 1)
	m.setTask(4, func(t *cluster.Task) { t.NodeID, t.Status.State, t.Status.Err = "", swarm.TaskStatePending, "no node" })
	m.run(30, 2.9)
	m.want(NoNode, "would need 6, but there is no node for 1 replica")
	m.run(310, 0.5)
	m.want(Fits, "minimum", 2)
}

func TestScalingUpIsLimitedByNodeCapacity(t *testing.T) {
	m := newModel(t, "min=1,max=12,cpu=0.1", 1)
	m.update(func(s *cluster.Service) {
		s.Spec.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: 1}
	})
	for slot := 4; slot <= modelNodes; slot++ {
		m.commit(cluster.RemoveOf(m.state.Snapshot().Node(nodeOf(slot))))
	}
	m.run(10, 0.1)
	m.run(2, 0.8)
	m.want(Grows, "no more can be scheduled", 3)
	m.run(15, 0.8)
	m.want(NoNode, "a new replica cannot be scheduled: no suitable node (")
}

func TestAReplicaWithoutSamplesBlocksOnlyScalingDown(t *testing.T) {
	m := newModel(t, usual, 4)
	m.edit = func(slot int, _ time.Duration, _ *usage.Replica) bool { return slot != 1 }
	m.run(700, 0.1)
	m.want(NoSamples, "without metrics from 1 replica")
	m.run(30, 3.9)
	if m.replicas() < 6 {
		t.Errorf("%v, %s", m.changes, m.last)
	}
}

func TestTheDelayRestartsWithoutSamplesAndAfterAnElection(t *testing.T) {
	for _, interrupt := range []func(*model){
		func(m *model) { m.h, m.scaler = usage.NewHistory(m.now), Scaler{} },
		func(m *model) {
			m.edit = func(int, time.Duration, *usage.Replica) bool { return false }
			m.run(400, 0)
			m.want(NoSamples, "no metrics")
			m.edit = nil
		},
	} {
		m := newModel(t, usual, 6)
		m.run(290, 0)
		interrupt(m)
		m.run(290, 0)
		m.want(Delays, "holds at 6")
		m.run(20, 0)
		m.want(Fits, "minimum", 2)
	}
}

func TestItStopsWhenNewReplicasGetNoTraffic(t *testing.T) {
	m := newModel(t, usual, 3)
	m.edit = func(slot int, _ time.Duration, use *usage.Replica) bool {
		*use = usage.Replica{CPU: usage.Known(0), NewConnections: usage.Known(1), OpenConnections: usage.Known(0)}
		if slot <= 2 {
			use.CPU, use.OpenConnections = usage.Known(1.4), usage.Known(10)
		}
		return true
	}
	m.run(60, 0)
	m.want(NoTraffic, "1 of 3 have none, because clients keep their connections")
}

func TestFullNodesStopGrowingAndShrinking(t *testing.T) {
	for _, target := range []string{"0.1", "0.9"} {
		m := newModel(t, "min=2,max=12,shrink-after=20s,cpu="+target, 4)
		m.cores = 0.4
		m.run(90, 5)
		m.want(NoCPU, "no CPU capacity for another replica: its 4 nodes are full")
	}
}

func TestLimits(t *testing.T) {
	m := newModel(t, "min=2,max=3,cpu=0.1", 1)
	m.run(10, 0.1)
	m.run(20, 1)
	m.want(AtMax, "holds at 3: at the maximum, but a load of 1.00 cores at 0.1 per replica would need 10", 2, 3)
	m = newModel(t, usual, 0)
	m.run(10, 1)
	m.want(Stopped, "holds at 0")
}

// No new seeds: these loads are not at a threshold. TestASteadyLoadNeverFlaps has the others.
func TestASteadyLoadChangesNothing(t *testing.T) {
	playSteadyLoads(t, []uint64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, 0)
}

// About one load in 50 is so near a threshold that noise decides when the last step is taken. It is never taken back.
func TestASteadyLoadNeverFlaps(t *testing.T) {
	const lateStepDown, lateStepUp = 1000003, 1000146
	playSteadyLoads(t, append(testseed.Range(t, 6), lateStepDown, lateStepUp), 1)
}

func playSteadyLoads(t *testing.T, seeds []uint64, lateSteps int) {
	for _, seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 0))
		load := 0.5 + 4*r.Float64()
		m := newModel(t, usual, 2)
		for second := range 1500 {
			if second == 700 {
				m.changes = nil
			}
			requests := 50 * load // their number varies as that of independent clients does
			m.step(max(0, requests+math.Sqrt(requests)*r.NormFloat64()) / 50)
		}
		if n := float64(m.replicas()); len(m.changes) > lateSteps || n < 2*load/(1+tolerance) || n > 2*load+3 {
			t.Errorf("seed %d, %.2f cores: changed to %v; %s", seed, load, m.changes, m.last)
		}
	}
}

func TestTheReplicasOfABurstGoSooner(t *testing.T) {
	for name, c := range map[string]struct {
		policy       string
		burst, stays int
	}{
		"a burst":                 {usual, 10, 30},
		"with a longer delay":     {usual + ",shrink-after=20m", 10, 120},
		"a load that is no burst": {usual, 120, 300},
		"with a short delay":      {usual + ",shrink-after=20s", 10, 20},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, c.policy, 2)
			m.run(1300, 0.2)
			m.run(1, 2)
			m.want(Fits, "holds at 2")
			m.run(c.burst-1, 2)
			m.run(c.stays-3, 0.2)
			m.want(Delays, "holds at 4", 4)
			if m.run(2*lastingSteps, 0.2); m.replicas() != 2 {
				t.Errorf("changed to %v; %s", m.changes, m.last)
			}
		})
	}
}

func TestUnderBurstsItNeverShrinksSoonAfterAChange(t *testing.T) {
	for _, seed := range testseed.Range(t, 4) {
		r := rand.New(rand.NewPCG(seed, 1))
		m, changed, shrinks := newModel(t, usual, 2), time.Time{}, 0
		run := func(seconds int, load float64) {
			for range seconds {
				before := m.replicas()
				m.step(load)
				if n := m.replicas(); n < 2 || n > 12 || n < before && m.now.Sub(changed) < 30*time.Second {
					t.Errorf("seed %d: %s after the last change, it %s", seed, m.now.Sub(changed), m.last)
				}
				if m.replicas() < before {
					shrinks++
				}
				if m.replicas() != before {
					changed = m.now
				}
			}
		}
		const bursts = 20
		for range bursts {
			run(1+r.IntN(40), 6*r.Float64())
			run(r.IntN(120), 0)
		}
		if shrinks == 0 || shrinks > bursts {
			t.Errorf("seed %d: %d bursts changed it to %v", seed, bursts, m.changes)
		}
	}
}

func TestALastingOverloadDoesNotWaitForNewReplicasToCalmDown(t *testing.T) {
	m := newModel(t, "min=2,max=16,cpu=0.5", 2)
	m.run(60, 0.5)
	if m.run(15, 8); m.replicas() != 16 {
		t.Errorf("changed to %v; %s", m.changes, m.last)
	}
}

func TestServiceWithADomain(t *testing.T) {
	for policy, says := range map[string]string{
		"min=2,max=16,requests=12.5": "75 requests/s at 12.5", "min=2,max=16,connections=2": "12 connections at 2",
	} {
		m := newModel(t, policy, 2)
		m.edit = func(_ int, _ time.Duration, use *usage.Replica) bool {
			use.Requests, use.OpenRequests = use.NewConnections, usage.Known(8*use.CPU.Or(0))
			use.NewConnections, use.OpenConnections = usage.Known(0), usage.Known(100) // the proxies' pools
			return true
		}
		m.run(30, 0.5)
		m.want(Fits, "holds at 2")
		m.run(30, 1.5)
		m.want(Fits, says, 6)
		m.edit = nil // no proxy reports
		if m.run(10, 1.5); strings.Contains(policy, "requests") {
			m.want(NoSamples, "no metrics")
		}
	}
}

func TestFailuresFromTheFutureDoNotStopScaling(t *testing.T) {
	m := newModel(t, usual, 2)
	m.run(60, 1)
	right := m.now
	m.now = right.AddDate(0, 0, 100)
	for slot := 1; slot <= 2; slot++ {
		m.replace(slot, swarm.TaskStateFailed)
		m.replace(slot, swarm.TaskStateFailed)
		m.setTask(slot, func(t *cluster.Task) { t.Status.State = swarm.TaskStateRunning })
	}
	m.now = right
	if m.run(600, 3); m.replicas() < 6 {
		t.Errorf("%d replicas: %s", m.replicas(), m.last.Reason)
	}
}

func TestItKeepsAReplicaBesideACanary(t *testing.T) {
	m := newModel(t, usual, 10)
	m.update(func(s *cluster.Service) { s.CanarySlots, s.PreviousSpec = []int{1, 2, 3}, new(s.Spec) })
	m.run(600, 0.2)
	m.want(Fits, "holds at 4: at the minimum", 4)
}
