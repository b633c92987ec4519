package volumetransfer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/orchestrator"
)

const tick = 50 * time.Millisecond

// world is a cluster of the nodes a, b and c on virtual time, with the real planner and a real Coordinator. A volume is
// a counter, which each running replica raises.
type world struct {
	t   *testing.T
	ids cluster.IDs

	mu       sync.Mutex // guards all below
	state    *cluster.State
	planner  *orchestrator.Planner
	machines map[string]*machine
	// written is the last value that a replica has written, by volume. A replica that finds another has lost data.
	written map[string]int
	// mayLose is set if the test goes on from a copy, or has several volumes of one name.
	mayLose bool
	// unwritten keeps replicas from writing to the VOLUME of imageWithVolume.
	unwritten bool
	// jobsEnd lets running jobs complete. deaf keeps tasks from stopping.
	jobsEnd, deaf bool
	coordinator   *Coordinator
	depose        context.CancelFunc
	// at is called with the lock at each moment of a step. If it returns an error, the commit or call fails.
	at func(cluster.TransferStep, moment) error
}

type moment int

const (
	entered   moment = iota // the step was committed
	performed               // a call has had its effect, and has no response yet
	leaving                 // the end of the step is about to be committed
	left                    // the end of the step was committed
)

// lockedIDs may be used by the planner and the coordinator at once.
type lockedIDs struct {
	sync.Mutex
	cluster.IDs
}

func (l *lockedIDs) Next() string {
	l.Lock()
	defer l.Unlock()
	return l.IDs.Next()
}

// inWorld runs a test in a world in which the service db runs on a, with the volumes.
func inWorld(t *testing.T, volumes []string, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			t: t, ids: &lockedIDs{IDs: cluster.SeededIDs(1)}, state: cluster.NewState(),
			planner: orchestrator.New(orchestrator.Options{}), machines: map[string]*machine{}, written: map[string]int{},
			at: func(cluster.TransferStep, moment) error { return nil },
		}
		c := &cluster.Cluster{}
		c.ID, c.Spec.Name = "cluster", cluster.ClusterName
		w.planner.Reset(w.state.Snapshot())
		w.do(func() { w.must(cluster.CreateOf(c)) })
		for _, id := range []string{"a", "b", "c"} {
			n := &cluster.Node{Role: swarm.NodeRoleWorker}
			n.ID, n.Spec.Availability, n.Status.State = id, swarm.NodeAvailabilityActive, swarm.NodeStateReady
			n.Description = cluster.WithFeatureLevel(
				swarm.NodeDescription{Hostname: id, Resources: swarm.Resources{MemoryBytes: 1 << 30}},
				cluster.CurrentFeatureLevel)
			w.machines[id] = newMachine()
			w.do(func() { w.must(cluster.CreateOf(n)) })
		}
		var running sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		defer func() { stop(); running.Wait() }()
		running.Go(func() { w.lead(ctx) })
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(tick) {
				w.do(w.step)
			}
		})
		w.create("db", volumes, nil)
		w.expectOn("db", "a")
		time.Sleep(2 * time.Second)
		test(w)
	})
}

// lead runs one coordinator after the other, as elections would.
func (w *world) lead(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(1500 * time.Millisecond) {
		term, depose := context.WithCancel(ctx)
		c := New(Config{Store: w, Nodes: w, IDs: w.ids, Logger: slog.New(slog.DiscardHandler), Now: time.Now})
		w.do(func() { w.coordinator, w.depose = c, depose })
		_ = c.Run(term)
	}
}

func (w *world) do(fn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn()
}

func (w *world) leader() (c *Coordinator) {
	w.do(func() { c = w.coordinator })
	return c
}

func (w *world) apply(txn *cluster.Txn) error {
	events, err := w.state.Apply(txn, w.state.Index()+1)
	for _, ev := range events {
		w.planner.Observe(ev)
	}
	return err
}

func (w *world) must(changes ...cluster.Change) {
	if w.mu.TryLock() { // the race detector notices this only now and then
		w.mu.Unlock()
		w.t.Error("must was called outside of do")
	}
	if len(changes) > 0 {
		if err := w.apply(&cluster.Txn{Time: time.Now(), Changes: changes}); err != nil {
			w.t.Error(err)
		}
	}
}

func (w *world) Snapshot() (snap *cluster.Snapshot) {
	w.do(func() { snap = w.state.Snapshot() })
	return snap
}

func (w *world) Read(context.Context) (*cluster.Snapshot, error) { return w.Snapshot(), nil }

func (w *world) Update(ctx context.Context, build func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	for {
		txn, err := build(w.Snapshot())
		if err != nil || len(txn.Changes) == 0 {
			return 0, err
		}
		if _, err := w.Propose(ctx, txn); !cluster.Retryable(err) {
			return 0, err
		}
	}
}

func (w *world) Propose(ctx context.Context, txn *cluster.Txn) (uint64, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	stepOf := func(v *cluster.Volume) cluster.TransferStep {
		if v == nil || v.Transfer == nil {
			return ""
		}
		return v.Transfer.Step
	}
	v, _ := txn.Changes[0].Object.(*cluster.Volume) // nil for a removal
	before, after := stepOf(w.state.Snapshot().Volume(txn.Changes[0].ID)), stepOf(v)
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if before == after {
		return 0, w.apply(txn)
	}
	if err := w.at(before, leaving); err != nil {
		return 0, err
	}
	if err := w.apply(txn); err != nil {
		return 0, err
	}
	return 0, errors.Join(w.at(before, left), w.at(after, entered))
}

// step lets the planner and each agent act once.
func (w *world) step() {
	w.must(w.planner.Next(w.state.Snapshot(), time.Now(), w.ids).Changes...)
	for _, id := range slices.Sorted(maps.Keys(w.machines)) {
		if n := w.state.Snapshot().Node(id); n != nil {
			w.runAgent(n, w.machines[id])
		}
	}
	for name := range w.written {
		if nodes := w.state.Snapshot().VolumeNodes(name); len(nodes) > 1 && !w.mayLose {
			w.mayLose = true // one report is enough
			w.t.Errorf("volume %s counts as current on %v", name, nodes)
		}
	}
}

func (w *world) runAgent(n *cluster.Node, m *machine) {
	setState := func(s swarm.NodeState) {
		if n.Status.State != s {
			w.must(cluster.PatchNode(n.ID, cluster.NodePatch{Status: &swarm.NodeStatus{State: s}}))
		}
	}
	if !m.died.IsZero() {
		if time.Since(m.died) >= 3*time.Second {
			setState(swarm.NodeStateDown)
		}
		return
	}
	setState(swarm.NodeStateReady)
	var volumes []cluster.NodeVolume
	for _, name := range slices.Sorted(maps.Keys(m.volumes)) {
		volumes = append(volumes, cluster.NodeVolume{Name: name, Size: volumeSize})
	}
	if !slices.Equal(m.report, n.Volumes()) {
		w.must(cluster.PatchNode(n.ID, cluster.NodePatch{Description: new(cluster.WithVolumes(n.Description, m.report))}))
	}
	m.report = volumes // it arrives a moment later
	for t := range w.state.Snapshot().TasksOfNode(n.ID) {
		t = w.reportReplicaVolume(t)
		if state := w.runTask(m, t); state != t.Status.State {
			w.must(cluster.PatchTask(t.ID, cluster.TaskPatch{
				Status: &swarm.TaskStatus{State: state, Timestamp: time.Now()}, AppliedAt: time.Now(),
			}))
		}
	}
}

const imageWithVolume = "has-a-volume"

// reportReplicaVolume returns the task with the labels that its node's report gives it.
func (w *world) reportReplicaVolume(t *cluster.Task) *cluster.Task {
	starts := t.Status.State == swarm.TaskStateReady && t.DesiredState == swarm.TaskStateRunning
	if t.Spec.ContainerSpec.Image != imageWithVolume || !starts {
		return t
	}
	next, paths := *t, []string{"/data"}
	if next.Labels = replicadata.WithPaths(t.Labels, paths, paths); w.unwritten {
		next.Labels = replicadata.WithPaths(t.Labels, paths, nil)
	}
	w.must(cluster.UpdateOf(&next))
	return &next
}

// runTask returns the task's next state.
func (w *world) runTask(m *machine, t *cluster.Task) swarm.TaskState {
	names, state := volumesOf(w.state.Snapshot(), t, t.NodeID), t.Status.State
	switch {
	case !t.Live():
		return state
	case state == swarm.TaskStateRunning && m.containers[t.ID] == nil:
		return swarm.TaskStateFailed
	case state == swarm.TaskStateRunning:
		for _, name := range names {
			if m.volumes[name] != w.written[name] && !w.mayLose {
				w.t.Errorf("%s finds %d in volume %s on %s, but %d was written",
					t.FullName(), m.volumes[name], name, t.NodeID, w.written[name])
			}
			if _, mayExpire := m.lastUse[name]; mayExpire || m.volumes[name] == 0 {
				m.lastUse[name] = time.Now()
			}
			if replicadata.IsOnlyReplica(w.state.Snapshot(), t) {
				delete(m.lastUse, name)
			}
			m.volumes[name]++
			w.written[name] = m.volumes[name]
		}
		if t.JobIteration != nil && w.jobsEnd {
			delete(m.containers, t.ID)
			return swarm.TaskStateComplete
		}
		if t.Wanted() || w.deaf {
			return state
		}
		delete(m.containers, t.ID)
		return swarm.TaskStateShutdown
	case !t.Wanted():
		return swarm.TaskStateShutdown
	case state != swarm.TaskStateReady:
		for _, name := range names {
			m.volumes[name] += 0 // the engine creates what is missing
		}
		return swarm.TaskStateReady
	case t.DesiredState == swarm.TaskStateReady:
		return state
	}
	m.containers[t.ID] = append([]string{}, names...) // nil stands for no container
	return swarm.TaskStateRunning
}

func (w *world) create(name string, volumes []string, edit func(*cluster.Service)) {
	s := &cluster.Service{SpecVersion: swarm.Version{Index: 1}}
	s.ID, s.Spec.Name, s.Spec.Mode.Replicated = name, name, &swarm.ReplicatedService{Replicas: new(uint64(1))}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: name + "-image"}
	for _, v := range volumes {
		c := s.Spec.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: v, Target: "/" + v})
	}
	if edit != nil {
		edit(s)
	}
	w.do(func() { w.must(cluster.CreateOf(s)) })
}

func asJob(s *cluster.Service) {
	one := new(uint64(1))
	s.Spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{MaxConcurrent: one, TotalCompletions: one}}
	s.JobStatus = &swarm.JobStatus{}
}

func on(constraint string) func(*cluster.Service) {
	return func(s *cluster.Service) {
		s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{constraint}}
	}
}

func (w *world) editNode(id string, edit func(*cluster.Node)) {
	w.do(func() {
		n := *w.state.Snapshot().Node(id)
		edit(&n)
		w.must(cluster.UpdateOf(&n))
	})
}

// kill and revive need the lock.
func (w *world) kill(node string) {
	w.machines[node].died = time.Now()
	clear(w.machines[node].containers)
}

func (w *world) revive() {
	for _, m := range w.machines {
		m.died, m.full = time.Time{}, false
	}
}

// runsOn returns the nodes on which containers of the service run.
func (w *world) runsOn(service string) string {
	var nodes []string
	w.do(func() {
		for t := range w.state.Snapshot().TasksOfService(service) {
			if m := w.machines[t.NodeID]; m != nil && m.containers[t.ID] != nil {
				nodes = append(nodes, t.NodeID)
			}
		}
	})
	return strings.Join(nodes, ",")
}

func (w *world) await(what string, limit time.Duration, done func() bool) {
	w.t.Helper()
	for began := time.Now(); !done(); time.Sleep(tick) {
		if time.Since(began) > limit {
			var tasks []string
			for t := range w.Snapshot().Tasks() {
				tasks = append(tasks, fmt.Sprintln(t.ServiceID, t.NodeID, t.DesiredState, t.Status.State, t.Status.Err))
			}
			w.t.Fatalf("waited %s for %s\n%+v\n%s", limit, what, w.Snapshot().Volume("data"), tasks)
		}
	}
}

func (w *world) expectOn(service, node string) {
	w.t.Helper()
	w.await(service+" on "+node, 15*time.Second, func() bool { return w.runsOn(service) == node })
}

// finish waits for the end of the transfers that a request has begun, and returns the last.
func (w *world) finish(response api.TransferPlans, err error) (last api.Transfer) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
	for _, p := range response.Plans {
		w.await("the end of the transfer", 5*time.Minute, func() bool {
			if last, err = w.leader().Status(w.t.Context(), p.ID); err != nil {
				w.t.Fatal(err)
			}
			return last.Ended && !slices.ContainsFunc(last.Replicas, func(r api.CarriedReplica) bool {
				return !r.Running && !r.Stuck
			})
		})
	}
	return last
}

// succeed is finish for a transfer that must not fail.
func (w *world) succeed(response api.TransferPlans, err error) api.Transfer {
	w.t.Helper()
	t := w.finish(response, err)
	if t.Error != "" || slices.ContainsFunc(t.Replicas, func(r api.CarriedReplica) bool { return !r.Running }) {
		w.t.Fatalf("the transfer ended as %+v", t)
	}
	return t
}

type request = api.TransferRequest

func (w *world) move(req request) (api.TransferPlans, error) {
	return w.leader().Move(w.t.Context(), "data", req)
}

func (w *world) copy(req request) (api.TransferPlans, error) {
	return w.leader().Copy(w.t.Context(), "data", req)
}
