package orchestrator

import (
	"cmp"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator/internal/alloc"
	"github.com/miniswarm/miniswarm/scheduler"
)

const defaultStopTimeout = time.Minute

var noTime time.Time

// Options are settings that the cluster's own spec has no field for. The zero value behaves like Swarm.
type Options struct {
	// StopTimeout is how long a replacement waits for the task that it replaces to stop, beyond that task's
	// grace period. Then it starts anyway, unless a stop-first service would run two versions. 0 means one minute.
	StopTimeout time.Duration
}

// Planner computes plans. It keeps indexes of the cluster between passes, so that the cost of a pass depends on what
// has changed. A Planner must not be used concurrently.
type Planner struct {
	// Confirmed tells until when the next pass knows the states of each node's tasks. If it is nil, all are current.
	Confirmed outcome.Confirmed
	// Tallies returns the latest requests of a service, as [usage.History.Tallies] does. If it is nil, there are none.
	Tallies func(serviceID string) map[uint64][]usage.Tally

	nodeIndex
	clock     clock
	accounts  *scheduler.Accounts
	volumes   *volumeplace.Index
	members   memberIndex
	allocator *allocator
	services  map[string]*service
	// historyLimit is a setting of the cluster object.
	historyLimit int

	// firstPass is set from Reset to the end of the next pass, which checks everything.
	firstPass bool
	// What the next pass has to check.
	dirty         map[*service]struct{}
	changedNodes  map[string]nodeEvent
	changedGroups map[volumeplace.GroupID]struct{}
	// retryScheduling is set when pending tasks may find a node now.
	retryScheduling bool
	// pendingServices has the services with tasks that have no node.
	pendingServices map[*service]struct{}
	// lackMemory has those of them with a task that the last pass left waiting for memory.
	lackMemory map[*service]struct{}
	// attachmentTasks has the ids of tasks without a service that need an address or have ended. Each stands for a
	// container that a user attached to a network.
	attachmentTasks map[string]struct{}
	// oneOffs has the ids of all one-off tasks. They are few, so each pass checks them.
	oneOffs map[string]struct{}
}

// New returns a planner without a cluster. Call Reset first.
func New(opts Options) *Planner {
	return &Planner{
		nodeIndex:       nodeIndex{nodes: make(map[string]*node), byNumber: []*node{nil}},
		clock:           clock{timers: newTimers(), stopTimeout: cmp.Or(opts.StopTimeout, defaultStopTimeout)},
		accounts:        scheduler.New(),
		volumes:         volumeplace.NewIndex(),
		members:         make(memberIndex),
		allocator:       newAllocator(),
		services:        make(map[string]*service),
		dirty:           make(map[*service]struct{}),
		changedNodes:    make(map[string]nodeEvent),
		changedGroups:   make(map[volumeplace.GroupID]struct{}),
		pendingServices: make(map[*service]struct{}),
		lackMemory:      make(map[*service]struct{}),
		attachmentTasks: make(map[string]struct{}),
		oneOffs:         make(map[string]struct{}),
	}
}

// Reset replaces everything the planner knows by snap, as a new leader does, and marks all of it for the next pass.
// Events with an index up to snap.Index must not be observed afterwards.
func (p *Planner) Reset(snap *cluster.Snapshot) {
	tallies := p.Tallies
	*p = *New(Options{StopTimeout: p.clock.stopTimeout})
	p.Tallies, p.firstPass = tallies, true
	p.observeCluster(snap.Cluster())
	p.accounts.SetIndex(snap.Index())
	for n := range snap.Nodes() {
		p.observeNode(nil, n)
	}
	for n := range snap.Networks() {
		p.observeNetwork(nil, n)
	}
	// Nodes were observed before the networks that they are attached to.
	for n := range snap.Nodes() {
		p.allocator.holdAttachments(n, true)
	}
	for s := range snap.Services() {
		p.observeService(nil, s) // marks all its slots
	}
	latest := make(map[*alloc.IPPool]lastAddress)
	for t := range snap.Tasks() {
		p.observeTask(nil, t)
		p.allocator.noteLastAddress(latest, t)
	}
	for pool, r := range latest {
		pool.ResumeAfter(r.at)
	}
	for _, s := range p.services {
		s.all = true
		p.dirty[s] = struct{}{}
	}
	p.retryScheduling, p.allocator.changedNetworks, p.allocator.retryAllocation = true, true, true
}

// Explain returns the scheduler's full decision for a task: every node, every filter with its numbers, the ranking.
func (p *Planner) Explain(t *cluster.Task, now time.Time) scheduler.Decision {
	return p.accounts.Explain(t, now)
}

// SetScores lets f rank the nodes until the next Reset, see [scheduler.ScoreFunc]. The next pass tries the tasks that
// wait again, because any change may have changed a score.
func (p *Planner) SetScores(name scheduler.Strategy, f scheduler.ScoreFunc) {
	p.accounts.SetScores(name, f)
	p.retryScheduling = true
}

// ScoreErr returns the first error of the function that was last given to SetScores.
func (p *Planner) ScoreErr() error { return p.accounts.ScoreErr() }

// Failures returns the recent failures of tasks that the scheduler remembers.
func (p *Planner) Failures() []scheduler.Failures { return p.accounts.Failures() }

// Resume is [Planner.Reset] for a planner that continues the work of another one, whose failures it takes over.
func (p *Planner) Resume(snap *cluster.Snapshot, failures []scheduler.Failures) {
	p.Reset(snap)
	p.accounts.SetFailures(failures)
}

// service returns the entry of a service id and creates it if needed.
func (p *Planner) service(id string) *service {
	s := p.services[id]
	if s == nil {
		s = newService(id)
		p.services[id] = s
	}
	return s
}

// markSlot makes the next pass reconcile a slot.
func (p *Planner) markSlot(s *service, num int) {
	s.dirty[num] = struct{}{}
	p.dirty[s] = struct{}{}
}
