package simulate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/simload"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file holds the state of a simulation: the cluster's tables, the real orchestrator, and a model of machines and
// time. Changes accumulate in a Frame, the record of one step. step.go has the event loop.

// Limits of a world.
const (
	MaxNodes = 10_000
	MaxTasks = 500_000
)

// Start is the time at which a new world begins.
var Start = time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)

// ErrNoLeader refuses a change while no manager leads.
var ErrNoLeader = errors.New("the cluster has no leader, so it accepts no changes: an election needs more than half " +
	"of the managers; recover any failed managers some seconds before the change")

// Options are the settings of a world. The zero value is a cluster with its defaults.
type Options struct {
	// Seed chooses the ids of new objects.
	Seed uint64
	// Strategy replaces the cluster's strategy unless it is empty.
	Strategy scheduler.Strategy
	// SubnetSize is the prefix length of the subnets in a new world, 0 for the default of a real cluster.
	SubnetSize uint32
	Timing     Timing
}

// Timing says how long things take. A zero field has its default.
type Timing struct {
	// Start is the time from the assignment of a task until it runs, 1 s. The first half prepares the container.
	Start time.Duration
	// Stop is the time that a task needs to stop, 0.5 s.
	Stop time.Duration
	// Down is the silence after which a node is Down: three of the cluster's heartbeat intervals.
	Down time.Duration
	// Election is the time without a leader after one is lost, 1.5 s.
	Election time.Duration
}

func (t Timing) withDefaults(c *cluster.Cluster) Timing {
	heartbeat := settings.Heartbeat.Duration(nil)
	if c != nil {
		heartbeat = cmp.Or(c.Spec.Dispatcher.HeartbeatPeriod, heartbeat)
	}
	return Timing{
		Start: cmp.Or(t.Start, time.Second), Stop: cmp.Or(t.Stop, 500*time.Millisecond),
		Down: cmp.Or(t.Down, 3*heartbeat), Election: cmp.Or(t.Election, 1500*time.Millisecond),
	}
}

// Event changes a world from outside, through the world's methods.
type Event interface{ Apply(*World) error }

// EventFunc makes a function an [Event].
type EventFunc func(*World) error

// Apply implements Event.
func (f EventFunc) Apply(w *World) error { return f(w) }

// World is a cluster in virtual time. It must not be used concurrently.
type World struct {
	state   *cluster.State
	planner *orchestrator.Planner
	// frame collects what has happened since the last frame was returned.
	frame  Frame
	player simload.Player
	model
}

// model is what a world has besides its tables.
type model struct {
	timing Timing
	mask   func(swarm.ServiceSpec) swarm.ServiceSpec
	now    time.Time
	// seed is the seed of the next source of ids.
	seed uint64
	// passDue is set when the orchestrator has not seen the latest change. wake is when it wants to run anyway.
	passDue bool
	wake    time.Time

	scheduledEvents []scheduled // by time
	timers          timers
	duty            duty
	behaviors       []Behavior
	// managers is empty in a world without elections, which always has a leader.
	managers []Manager
	// unreachable has the nodes that are off or cut off. Frames share it, so it is replaced and never changed.
	unreachable map[string]bool
	// killed has the tasks whose containers ended with their machine, until that is reported.
	killed map[string]bool
	// joined counts the nodes that were added.
	joined int
	// traffic is nil until a service gets a load. loadSet is when that last happened.
	traffic *simload.State
	loadSet time.Time
	// scorer is nil if the cluster's strategy ranks the nodes. printed counts the lines that it has printed.
	scorer  Scorer
	printed int
}

func (m model) clone() model {
	m.scheduledEvents = slices.Clone(m.scheduledEvents)
	m.behaviors, m.managers = slices.Clone(m.behaviors), slices.Clone(m.managers)
	m.timers, m.killed = m.timers.clone(), maps.Clone(m.killed)
	m.duty = m.duty.clone()
	return m
}

// New returns a world without nodes and services, at the time [Start].
func New(opts Options) *World {
	ids := cluster.SeededIDs(^opts.Seed)
	c, ingress := &cluster.Cluster{}, &cluster.Network{}
	c.ID, c.Spec.Name, c.SubnetSize = ids.Next(), cluster.ClusterName, opts.SubnetSize
	ingress.ID, ingress.Spec.Name, ingress.Spec.Ingress, ingress.Spec.Scope = ids.Next(), "ingress", true, "swarm"
	ingress.Spec.DriverConfiguration = &swarm.Driver{Name: "overlay"}
	st := cluster.NewState()
	st.Restore(c)
	st.Restore(ingress)
	return FromFrame(Frame{Time: Start, Snapshot: st.Snapshot()}, opts)
}

// FromFrame returns a world that continues from a frame. Its cost grows with the size of the cluster.
func FromFrame(f Frame, opts Options) *World {
	snap := f.Snapshot
	w := &World{model: model{
		timing: opts.Timing.withDefaults(snap.Cluster()), mask: f.Mask, now: f.Time,
		// The index keeps a world that continues another one from drawing the same ids again.
		seed:   opts.Seed*0x9e3779b97f4a7c15 + snap.Index()<<32,
		timers: newTimers(), managers: slices.Clone(f.Managers),
		unreachable: make(map[string]bool), killed: make(map[string]bool), joined: snap.Len(cluster.KindNode),
		traffic: f.Traffic, loadSet: f.Time, scorer: f.Scorer,
	}}
	w.load(snap, f.Failures)
	for n := range snap.Nodes() {
		if n.Status.State != swarm.NodeStateReady || f.Silent[n.ID] {
			w.unreachable[n.ID] = true
			w.expectDown(n)
		}
	}
	for t := range snap.Tasks() {
		w.expectReport(t)
	}
	w.checkLeader()
	if opts.Strategy != "" && opts.Strategy != scheduler.StrategyOf(snap.Cluster()) {
		w.store(strategyChange(snap, opts.Strategy))
	}
	w.takeFrame()
	return w
}

// load replaces the tables by a copy of snap, and starts a new orchestrator.
func (w *World) load(snap *cluster.Snapshot, failures []scheduler.Failures) {
	w.state = cluster.NewState()
	modified := make(map[cluster.Kind]uint64)
	for _, k := range cluster.Kinds() {
		modified[k] = snap.Modified(k)
		for o := range snap.Objects(k) {
			w.state.Restore(o)
		}
	}
	w.state.RestoreIndex(snap.Index(), modified)
	w.state.SetMemory(snap.Memory())
	w.planner = orchestrator.New(orchestrator.Options{})
	w.planner.Resume(snap, failures)
	w.passDue, w.frame = true, Frame{Before: snap}
}

// Clone returns an independent copy of the world. Its cost grows with the size of the cluster.
func (w *World) Clone() *World {
	c := &World{model: w.clone(), player: w.player.Clone()}
	c.load(w.Snapshot(), w.planner.Failures())
	return c
}

// Now returns the world's time.
func (w *World) Now() time.Time { return w.now }

// Snapshot returns the cluster as it is now.
func (w *World) Snapshot() *cluster.Snapshot { return w.state.Snapshot() }

// Frame returns the present as a full frame.
func (w *World) Frame() Frame {
	return w.complete(Frame{Full: true, Before: w.Snapshot(), Failures: w.planner.Failures()})
}

// takeFrame returns what has happened since it was last called.
func (w *World) takeFrame() Frame {
	f := w.complete(w.frame)
	w.frame = Frame{Before: f.Snapshot}
	return f
}

func (w *World) complete(f Frame) Frame {
	f.Time, f.Snapshot, f.Managers = w.now, w.Snapshot(), slices.Clone(w.managers)
	f.Silent, f.Mask = w.unreachable, w.mask
	f.Traffic, f.Scorer = w.traffic, w.scorer
	return f
}

// Do applies an event now. After an error the world is as it was.
func (w *World) Do(e Event) (Frame, error) {
	saved, snap, frame := w.clone(), w.Snapshot(), w.frame
	if err := e.Apply(w); err != nil {
		if w.model = saved; w.state.Index() != snap.Index() {
			w.load(snap, w.planner.Failures())
		}
		w.frame = frame
		return Frame{}, err
	}
	return w.takeFrame(), nil
}

// Notef adds a note to the next frame.
func (w *World) Notef(format string, args ...any) {
	w.frame.Notes = append(w.frame.Notes, fmt.Sprintf(format, args...))
}

// IDs returns a source of ids for new objects. The ids begin with the log index: the id decides which of two services
// of the same time is scheduled first, and that should be the one that was created first.
func (w *World) IDs() cluster.IDs {
	w.seed++
	return ascendingIDs{w, cluster.SeededIDs(w.seed - 1)}
}

type ascendingIDs struct {
	world  *World
	random cluster.IDs
}

func (a ascendingIDs) Next() string {
	return fmt.Sprintf("%06d%s", a.world.state.Index()%1e6, a.random.Next()[6:])
}

// Masked returns a spec that can be compared with the world's services, see [Frame.Mask].
func (w *World) Masked(spec swarm.ServiceSpec) swarm.ServiceSpec {
	if w.mask == nil {
		return spec
	}
	return w.mask(spec)
}

// Commit stores changes as one transaction, as a request to the leader does.
func (w *World) Commit(changes ...cluster.Change) error {
	if !w.hasLeader() {
		return ErrNoLeader
	}
	return w.apply(changes)
}

// store commits changes that the world has made for its present state.
func (w *World) store(changes ...cluster.Change) {
	if err := w.apply(changes); err != nil {
		w.frame.Err = fmt.Errorf("cannot store simulated changes: %w; "+
			"this is a bug in miniswarm, please report it", err)
	}
}

func (w *World) apply(changes []cluster.Change) error {
	if len(changes) == 0 {
		return nil
	}
	events, err := w.state.Apply(&cluster.Txn{Time: w.now, Changes: changes}, w.state.Index()+1)
	if err != nil {
		return err
	}
	w.passDue, w.frame.Changes = true, append(w.frame.Changes, events...)
	for _, ev := range events {
		w.planner.Observe(ev)
		switch old, t := versions[*cluster.Task](ev); {
		case t != nil:
			w.expectReport(t)
		case old != nil:
			w.timers.stop(timerKey{taskReport, old.ID})
		}
	}
	w.replicate()
	w.traffic = w.traffic.Stirred(w.now)
	return nil
}

// SetStrategy changes the strategy for the tasks that are placed from now on.
func (w *World) SetStrategy(s scheduler.Strategy) error {
	err := w.Commit(strategyChange(w.Snapshot(), s))
	if err == nil && w.scorer != nil {
		w.SetScorer(nil)
	}
	return err
}

func strategyChange(snap *cluster.Snapshot, s scheduler.Strategy) cluster.Change {
	old := cmp.Or(snap.Cluster(), &cluster.Cluster{})
	c := *old
	c.Spec.Labels = make(map[string]string)
	maps.Copy(c.Spec.Labels, old.Spec.Labels)
	c.Spec.Labels[scheduler.LabelStrategy] = string(s)
	return cluster.UpdateOf(&c)
}
