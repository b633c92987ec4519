package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// invariants observes a running world from outside: the engines, the tables of the routing mesh, and the stores of all
// managers.
type invariants struct {
	w         *world
	followers sync.WaitGroup
	// allStartFirst is set if all services are updated in that order.
	allStartFirst atomic.Bool

	mu               sync.Mutex // guards all below
	leaderOfTerm     map[uint64]string
	digestAt         map[uint64]string
	lastDigest       map[*host]uint64 // index that was checked last
	tasks            map[string]*cluster.Task
	activeFaults     map[*host]int // faults that affect the host now
	interventions    map[*host]int // counts all interventions on the host
	lastUnhealthy    map[*host]time.Time
	lastAnyUnhealthy time.Time
	duplicates       map[string]time.Time // pairs of containers, with the time since when
	staleEndpoints   map[string]time.Time // endpoints without a container, with the time since when
	isolated         map[*host]minority
	membership       memberHistory
}

// minority is the state of an isolated manager: when it was isolated, which hosts it still reaches, and its log index.
type minority struct {
	since time.Time
	with  string
	index uint64
}

func newInvariants(w *world) *invariants {
	return &invariants{w: w, leaderOfTerm: map[uint64]string{}, digestAt: map[uint64]string{},
		lastDigest: map[*host]uint64{}, tasks: map[string]*cluster.Task{},
		activeFaults: map[*host]int{}, interventions: map[*host]int{}, lastUnhealthy: map[*host]time.Time{},
		duplicates: map[string]time.Time{}, staleEndpoints: map[string]time.Time{}, isolated: map[*host]minority{},
		membership: newMemberHistory()}
}

// recoveryTime is how long after its last fault a host, or the cluster, must meet the invariants of a healthy one.
const recoveryTime = 15 * time.Second

// countFault notes that a fault begins (by 1) or ends (by -1) to affect hosts.
func (c *invariants) countFault(hosts []*host, by int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range hosts {
		c.activeFaults[h] += by
		c.interventions[h]++
		c.lastUnhealthy[h], c.lastAnyUnhealthy = time.Now(), time.Now()
	}
}

// run checks the invariants repeatedly until ctx ends.
func (c *invariants) run(ctx context.Context) {
	for n := 0; ctx.Err() == nil; n++ {
		c.checkLeaders()
		c.checkMembership()
		c.checkSlots()
		c.checkEndpoints()
		c.checkMinorities()
		if n%8 == 0 {
			c.checkStates()
		}
		_ = pause(ctx, 250*time.Millisecond)
	}
	c.followers.Wait()
}

// checkLeaders records which hosts are unhealthy, and checks that each term has at most one leader (I2).
func (c *invariants) checkLeaders() {
	snap := c.w.leaderSnapshot()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.w.hosts {
		down := snap == nil || snap.Node(h.id()) == nil || snap.Node(h.id()).Status.State != swarm.NodeStateReady
		if c.activeFaults[h] > 0 || h.process() == nil || down {
			c.lastUnhealthy[h], c.lastAnyUnhealthy = time.Now(), time.Now()
		}
	}
	for _, p := range c.w.runningManagers() {
		if l := p.store.Leadership(); l.Leader { // I2
			self := fmt.Sprintf("%s (member %x)", p.h, p.raftID)
			if other, ok := c.leaderOfTerm[l.Term]; ok && other != self {
				c.w.violation("I2: %s and %s both lead in term %d", other, self, l.Term)
			}
			c.leaderOfTerm[l.Term] = self
		}
	}
}

func (c *invariants) healthyLocked(h *host) bool {
	return time.Since(c.lastUnhealthy[h]) > recoveryTime
}

// checkSlots: at most one container of a slot runs on healthy hosts (I4).
func (c *invariants) checkSlots() {
	type place struct {
		h    *host
		name string
		task *cluster.Task
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	bySlot := map[string][]place{}
	for _, h := range c.w.hosts {
		if !c.healthyLocked(h) {
			continue
		}
		for _, i := range h.running() {
			t := c.taskLocked(i.Labels[engineclient.LabelTaskID])
			if t == nil {
				if i.Started.Before(time.Now().Add(-time.Second)) {
					c.w.violation("I10: %s runs container %s of a task that no manager knows", h, i.Name)
				}
				continue
			}
			if t.ServiceAnnotations.Name == serviceName(3) || c.allStartFirst.Load() { // start-first
				continue
			}
			slot := t.ServiceID + "." + t.SlotName()
			bySlot[slot] = append(bySlot[slot], place{h, i.Name, t})
		}
	}
	now := map[string]time.Time{}
	for slot, all := range bySlot {
		if len(all) < 2 {
			continue
		}
		key := fmt.Sprint(slot, " ", all[0].name, " on ", all[0].h, ", ", all[1].name, " on ", all[1].h)
		since, known := c.duplicates[key]
		if !known {
			since = time.Now()
		}
		now[key] = since
		if time.Since(since) > 400*time.Millisecond {
			c.w.violation("I4: two containers of one slot run: %s", key)
		}
	}
	c.duplicates = now
}

// taskLocked returns a task that a manager has or had. It does not depend on how fast the watches are.
func (c *invariants) taskLocked(id string) *cluster.Task {
	for _, p := range c.w.runningManagers() {
		if c.tasks[id] != nil {
			break
		}
		if t := p.store.Snapshot().Task(id); t != nil {
			c.tasks[id] = t
		}
	}
	return c.tasks[id]
}

// checkEndpoints: while the whole cluster is healthy, no routing mesh sends connections to a container that has ended
// (I8).
func (c *invariants) checkEndpoints() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := map[string]time.Time{}
	if time.Since(c.lastAnyUnhealthy) > recoveryTime {
		running := map[string]bool{}
		for _, h := range c.w.hosts {
			for _, i := range h.running() {
				running[i.Labels[engineclient.LabelTaskID]] = true
			}
		}
		for _, h := range c.w.hosts {
			for service, backends := range h.mesh.backends() {
				for task, b := range backends {
					if running[task] {
						continue
					}
					key := fmt.Sprintf("%s sends connections for service %s to %s of task %s, which does not run", h,
						service, b.Addr, task)
					since, known := c.staleEndpoints[key]
					if !known {
						since = time.Now()
					}
					now[key] = since
					if time.Since(since) > 2*time.Second {
						c.w.violation("I8: %s, for %s", key, time.Since(since))
					}
				}
			}
		}
	}
	c.staleEndpoints = now
}

// checkMinorities: a manager in a minority applies nothing new after the time for which a leader may still believe to
// lead (I13).
func (c *invariants) checkMinorities() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.w.hosts {
		p := h.managerProcess()
		with, minor := c.w.reachable(h)
		with += fmt.Sprint(" at change ", c.w.cutChanges.Load())
		if p == nil || !minor {
			delete(c.isolated, h)
			continue
		}
		at := p.store.Snapshot().Index()
		m, known := c.isolated[h]
		if !known || m.with != with { // the hosts it reaches may have news from others
			c.isolated[h] = minority{since: time.Now(), with: with, index: at}
			continue
		}
		if time.Since(m.since) < 3*time.Second {
			m.index = at
			c.isolated[h] = m
			continue
		}
		if at != m.index {
			c.w.violation("I13: %s is isolated since %s and went from index %d to %d", h, time.Since(m.since), m.index, at)
		}
	}
}

// countIntervention notes that a test changed a host's containers.
func (c *invariants) countIntervention(h *host) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.interventions[h]++
}

// checkIsolatedHost isolates a host for some time and checks that its containers continue to run (I13).
func (c *invariants) checkIsolatedHost(h *host, let func(time.Duration), lasts time.Duration) {
	const settle = 2 * time.Second // pending changes take effect
	let(min(lasts, settle))
	if lasts <= settle {
		return
	}
	c.mu.Lock()
	touched := c.interventions[h]
	c.mu.Unlock()
	before := h.running()
	_, minor := c.w.reachable(h)
	let(lasts - settle)
	if _, still := c.w.reachable(h); !minor || !still {
		return // if it is the only manager, it continues to manage
	}
	c.mu.Lock()
	same := touched == c.interventions[h]
	c.mu.Unlock()
	now := map[string]bool{}
	for _, i := range h.running() {
		now[i.ID] = true
	}
	for _, i := range before {
		if same && !now[i.ID] && !c.w.exitsItself(i.Image) {
			c.w.violation("I13: %s is isolated and has stopped %s", h, i.Name)
		}
	}
}

// exitsItself reports whether the containers of an image end without being stopped.
func (w *world) exitsItself(image string) bool {
	if w.programs != nil {
		return len(w.programs.filter(func(r *replica) bool { return r.image == image && r.lifetime > 0 })) > 0
	}
	return image == failingImage || image == completingImage
}

// reachable returns the hosts from which messages can reach h, also through other hosts. minor reports whether the
// managers among them are a minority of the raft group, as each of them knows the group.
func (w *world) reachable(h *host) (with string, minor bool) {
	w.net.mu.Lock()
	heard := map[*host]bool{h: true}
	for again := true; again; {
		again = false
		for _, o := range w.hosts {
			for by := range heard {
				if !heard[o] && !w.net.isCutLocked(o.i, by.i) {
					heard[o], again = true, true
				}
			}
		}
	}
	w.net.mu.Unlock()
	minor = true
	for _, o := range w.hosts {
		if !heard[o] {
			continue
		}
		with += " " + o.String()
		g := o.managerProcess()
		if g == nil {
			minor = minor && (!w.rolesChange || o.raftID.Load() == 0) // a daemon that is down keeps the members on its disk
			continue
		}
		with += fmt.Sprint(g.store.Members())
		there, of := 0, voters(g.store.Members())
		for _, id := range of {
			for o := range heard {
				if o.raftID.Load() == id {
					there++
				}
			}
		}
		minor = minor && there <= len(of)/2
	}
	return with, minor
}

// checkStates: managers have the same state at the same index (I3), no address is used twice (I9), and the orchestrator
// is deterministic (I12).
func (c *invariants) checkStates() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var newest *cluster.Snapshot
	for _, p := range c.w.runningManagers() {
		h, snap := p.h, p.store.Snapshot()
		if snap.Index() == c.lastDigest[h] {
			continue
		}
		c.lastDigest[h] = snap.Index()
		d, err := snap.Digest()
		if err != nil {
			c.w.violation("I3: %v", err)
			continue
		}
		if other, ok := c.digestAt[snap.Index()]; ok && other != d {
			c.w.violation("I3: %s has a different state at index %d than another manager", h, snap.Index())
		}
		c.digestAt[snap.Index()] = d
		if newest == nil || snap.Index() > newest.Index() {
			newest = snap
		}
	}
	if newest != nil {
		c.checkAddresses(newest)
		c.checkDeterminism(newest)
		c.checkGroup(newest)
	}
}

func (c *invariants) checkAddresses(snap *cluster.Snapshot) {
	owner := map[string]string{}
	claim := func(network, addr, who string) {
		if addr == "" {
			return
		}
		key := network + " " + addr
		if other, taken := owner[key]; taken && other != who {
			c.w.violation("I9: at index %d %s and %s both have %s", snap.Index(), other, who, key)
		}
		owner[key] = who
	}
	for n := range snap.Nodes() {
		for network, addr := range n.Attachments {
			claim(network, addr, "node "+n.ID)
		}
	}
	for s := range snap.Services() {
		for _, v := range s.Endpoint.VirtualIPs {
			claim(v.NetworkID, v.Addr, "service "+s.ID)
		}
	}
	for t := range snap.Tasks() {
		if cluster.Terminal(t.Status.State) {
			continue
		}
		for _, a := range t.NetworksAttachments {
			for _, addr := range a.Addresses {
				if a.Network.Spec.Ingress {
					claim(a.Network.ID, addr, "task "+t.ID)
					continue
				}
				claim(a.Network.ID, addr, "slot "+t.ServiceID+"."+t.SlotName())
				if mayRun(t) {
					claim(a.Network.ID, addr+" in use", "task "+t.ID)
				}
			}
		}
	}
}

func (c *invariants) checkDeterminism(snap *cluster.Snapshot) {
	now := time.Now()
	first, second := orchestrator.Next(snap, now, cluster.SeededIDs(1)), orchestrator.Next(snap, now, cluster.SeededIDs(1))
	a, aerr := json.Marshal(first)
	b, berr := json.Marshal(second)
	if aerr != nil || berr != nil || string(a) != string(b) {
		c.w.violation("I12: the same state at index %d and the same time lead to two plans (%v, %v)", snap.Index(),
			aerr, berr)
	}
}

// wantedTasks returns the tasks of a service that should run, and those of them that do.
func wantedTasks(snap *cluster.Snapshot, service string) (running, wanted []*cluster.Task) {
	for t := range snap.TasksOfService(service) {
		if t.Wanted() && !cluster.Terminal(t.Status.State) {
			wanted = append(wanted, t)
			if t.Running() {
				running = append(running, t)
			}
		}
	}
	slices.SortFunc(running, func(a, b *cluster.Task) int { return a.Slot - b.Slot })
	return running, wanted
}

// mayRun reports whether a task that has not ended has started or is allowed to.
func mayRun(t *cluster.Task) bool {
	return t.Wanted() && t.DesiredState != swarm.TaskStateReady || cluster.Before(swarm.TaskStateReady, t.Status.State)
}
