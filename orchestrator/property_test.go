package orchestrator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// testAll makes the tests with random clusters use more seeds.
var testAll = os.Getenv("MINISWARM_TEST_ALL") == "1"

// chaos changes a cluster at random.
type chaos struct {
	*sim
	rand *rand.Rand
	// cut commits some plans in part only, and some not at all.
	cut bool
	// compare compares every plan with that of a planner that knows the snapshot only.
	compare bool
	// loose leaves nodes out of the comparison, and lets tasks fail. The scheduler ranks nodes by recent failures, and
	// a planner that knows the snapshot only does not know the failures of removed tasks.
	loose bool
	// moves adds rebalances, volumes and images that are missing.
	moves bool
	nodes int
}

func newChaos(t testing.TB, seed uint64) *chaos {
	c := &chaos{sim: newSim(t), rand: rand.New(rand.NewPCG(seed, 7))}
	c.check = c.invariants
	for range 4 {
		c.nodes++
		c.addNode(fmt.Sprintf("n%d", c.nodes))
	}
	c.addNetwork("ingress", func(n *cluster.Network) { n.Spec.Ingress = true })
	c.addNetwork("back")
	c.addNetwork("tiny", func(n *cluster.Network) {
		n.Spec.IPAMOptions = &swarm.IPAMOptions{Configs: []swarm.IPAMConfig{{Subnet: "192.168.0.0/27"}}}
	})
	return c
}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// act makes one random change.
func (c *chaos) act() string {
	snap := c.state.Snapshot()
	node := fmt.Sprintf("n%d", 1+c.rand.IntN(c.nodes))
	alive := snap.Node(node) != nil
	name := pick(c.rand, "web", "api", "db", "agent", "batch", "scan")
	svc := snap.ServiceNamed(name)
	do := func(format string, args ...any) string {
		f := strings.Fields(fmt.Sprintf(format, args...))
		if _, err := c.command(f); err != nil {
			c.t.Fatalf("%v: %v", f, err)
		}
		return strings.Join(f, " ")
	}
	if c.moves && c.rand.IntN(4) == 0 {
		switch n := c.rand.IntN(6); {
		case n == 0 && svc != nil:
			return do("service %s volume=data %s=%t", name, cluster.LabelStayWithVolumes, c.rand.IntN(3) > 0)
		case n == 1 && (c.loose || !c.compare):
			return do("miss app:%d", c.rand.IntN(4))
		}
		return do("rebalance")
	}
	if alive && c.down[node] && c.rand.IntN(3) == 0 {
		return do("node back %s", node)
	}
	what := c.rand.IntN(16)
	if name == "batch" || name == "scan" {
		if did, acted := c.actOnJob(name, svc, do); acted {
			return did
		}
		what = 5 + c.rand.IntN(11)
	}
	switch what {
	case 0, 1, 2:
		if svc == nil {
			monitor := ""
			if c.compare {
				// When a task began to run is not in the store; with an hour it makes no difference.
				monitor = "monitor=1h rollback-monitor=1h"
			}
			return do(
				"service %s %s failure=%s rollback-failure=%s ratio=%s %s %s",
				name,
				monitor,
				pick(c.rand, "pause", "continue", "rollback"),
				pick(c.rand, "pause", "continue"),
				pick(c.rand, "0", "0.3"),
				pick(c.rand, "replicas=3", "replicas=5"),
				map[string]string{
					"web": "port=80:8000 order=start-first delay=1s", "api": "port=0:90 net=back parallelism=2 restart-delay=1s",
					"db": "net=tiny memory=5000000000 attempts=3 window=20s", "agent": "global net=back"}[name],
			)
		}
		if name == "agent" {
			return do("service agent image=app:%d delay=1s", c.rand.IntN(4))
		}
		return do("service %s replicas=%d", name, c.rand.IntN(12))
	case 3, 4:
		if svc == nil {
			return ""
		}
		return do("service %s image=app:%d parallelism=%d", name, c.rand.IntN(4), c.rand.IntN(4))
	case 5:
		if svc == nil {
			return ""
		}
		return do(
			"service %s %s",
			name,
			pick(
				c.rand,
				"constraint=node.labels.zone==a",
				"constraint=",
				"net=back",
				"auth=x",
				"auth=y",
				fmt.Sprintf("port=%d:70", 7000+int(name[1])),
				"ports=",
				"order=stop-first",
				"order=start-first",
			),
		)
	case 6:
		if svc == nil || c.rand.IntN(3) > 0 {
			return ""
		}
		return do("service rm %s", name)
	case 7:
		if svc == nil || svc.PreviousSpec == nil {
			return ""
		}
		return do("rollback %s", name)
	case 8:
		if !alive {
			return ""
		}
		return do("node %s %s", pick(c.rand, "down", "stop", "unknown", "drain", "pause"), node)
	case 9, 10:
		if !alive {
			return ""
		}
		return do("node up %s", node) + "; " + do("node active %s", node)
	case 11:
		if !alive {
			return ""
		}
		if c.compare && !c.loose {
			return "" // tasks would be rejected
		}
		return do("node set %s %s", node, pick(c.rand, "zone=a", "zone=b", "memory=20000000000", "memory=64000000000",
			"data-plane=none", "data-plane="))
	case 12:
		if c.rand.IntN(4) > 0 {
			return ""
		}
		if !alive || c.rand.IntN(2) == 0 {
			c.nodes++
			return do("node add n%d", c.nodes)
		}
		return do("node rm %s", node)
	case 13:
		if c.compare && !c.loose {
			return ""
		}
		return do("%s app:%d", pick(c.rand, "crash", "heal", "heal"), c.rand.IntN(4))
	case 14:
		return do("%s %s", pick(c.rand, "hang", "heal", "heal"), name)
	default:
		var running []*cluster.Task
		for t := range snap.Tasks() {
			if t.Running() && !c.down[t.NodeID] {
				running = append(running, t)
			}
		}
		if len(running) == 0 {
			return ""
		}
		t := pick(c.rand, running...)
		state, err := swarm.TaskStateComplete, ""
		if c.rand.IntN(2) == 0 && (c.loose || !c.compare) {
			state, err = swarm.TaskStateFailed, "task: non-zero exit (1)"
		}
		c.end(t.ServiceAnnotations.Name, t.SlotName(), state, err)
		return "end " + c.name(t)
	}
}

// actOnJob makes a random change of a job. Jobs have their own images, whose containers may complete.
func (c *chaos) actOnJob(name string, svc *cluster.Service, do func(string, ...any) string) (did string, acted bool) {
	mode := "global-job"
	if name == "batch" {
		mode = fmt.Sprintf("job=%d/%d", c.rand.IntN(8), c.rand.IntN(4))
	}
	image := fmt.Sprintf("work:%d", c.rand.IntN(3))
	switch n := c.rand.IntN(12); {
	case svc == nil && n < 6:
		return do("service %s %s image=%s net=back memory=3000000000 restart-delay=1s %s", name, mode, image,
			pick(c.rand, "restart=any", "restart=none", "attempts=1", "attempts=2 window=5s")), true
	case svc == nil:
	case n == 0:
		return do("service %s %s image=%s", name, mode, image), true
	case n == 1:
		return do("service %s %s", name, pick(c.rand, "constraint=node.labels.zone==a", "constraint=", "label=x", "net=tiny",
			"restart=on-failure")), true
	case n == 2 && svc.PreviousSpec != nil:
		return do("rollback %s", name), true
	case n == 3:
		return do("service rm %s", name), true
	case n == 4 && (c.loose || !c.compare):
		return do("crash %s", image), true
	case n == 5:
		return do("heal %s", image), true
	case n == 6:
		return do("finish %s", image), true
	case n == 7:
		for t := range c.state.Snapshot().TasksOfService(svc.ID) {
			if !t.Wanted() && t.Status.State == swarm.TaskStateRunning {
				return do("late %s.%s", name, t.SlotName()), true
			}
		}
	case n == 8: // a change that all services may get
		return "", false
	}
	return "", true
}

// pass makes a plan, commits all of it, some of it or nothing, and lets the agents act, sometimes.
func (c *chaos) pass() {
	snap := c.state.Snapshot()
	plan := c.planner.Next(snap, c.now, c.ids)
	if c.compare {
		c.compareWithScratch(snap, plan)
	}
	c.createsOneTaskPerSlot(plan)
	changes := plan.Changes
	if c.cut && len(changes) > 0 {
		switch c.rand.IntN(6) {
		case 0:
			changes = nil
		case 1:
			changes = changes[:c.rand.IntN(len(changes))]
		}
	}
	c.commit(changes...)
	if c.rand.IntN(3) > 0 {
		reports := c.agents()
		c.rand.Shuffle(len(reports), func(i, j int) { reports[i], reports[j] = reports[j], reports[i] })
		if len(reports) > 0 {
			c.commit(reports[:c.rand.IntN(len(reports)+1)]...)
		}
	}
	c.now = c.now.Add(pick(c.rand, 0, 100*time.Millisecond, time.Second, 3*time.Second, 20*time.Second))
}

// createsOneTaskPerSlot checks that no two steps of a pass fill the same slot of a stop-first service. Neither task
// would wait for the other.
func (c *chaos) createsOneTaskPerSlot(plan Plan) {
	c.t.Helper()
	filled := make(map[string]bool)
	for _, change := range plan.Changes {
		if t, ok := change.Object.(*cluster.Task); ok && t.CreatedAt.IsZero() {
			slot := t.ServiceID + "." + t.SlotName()
			if filled[slot] && !c.planner.services[t.ServiceID].startsFirst() {
				c.t.Fatalf("one plan creates two tasks for %s; the latest:\n%s", slot, tail(c.log.String()))
			}
			filled[slot] = true
		}
	}
}

func (c *chaos) compareWithScratch(snap *cluster.Snapshot, plan Plan) {
	c.t.Helper()
	scratch := New(Options{})
	scratch.Reset(snap)
	want := scratch.Next(snap, c.now, cluster.SeededIDs(99))
	if got, want := planText(plan, c.loose), planText(want, c.loose); got != want {
		c.t.Fatalf("incremental plan:\n%s\nfrom scratch:\n%s\ntasks:\n%s", got, want, c.table())
	}
	again := c.planner.Next(snap, c.now, c.ids)
	if got, want := planText(plan, c.loose), planText(again, c.loose); got != want {
		c.t.Fatalf("first plan:\n%s\nthe same again:\n%s", got, want)
	}
}

// planText returns a plan as text, without ids, addresses and VXLAN ids.
func planText(p Plan, loose bool) string {
	var out strings.Builder
	attachments := func(list []swarm.NetworkAttachment) (text string) {
		for _, a := range list {
			text += fmt.Sprintf(" %s:%d", a.Network.ID, len(a.Addresses))
		}
		return text
	}
	where := func(node string) string {
		if loose && node != "" {
			return "some node"
		}
		return node
	}
	for _, c := range p.Changes {
		if loose && c.Node != nil {
			continue
		}
		// The reason why a task is pending may be older than the snapshot.
		if t := c.Task; loose && t != nil && t.DesiredState == "" && t.Status != nil &&
			t.Status.State == swarm.TaskStatePending {
			continue
		}
		fmt.Fprintf(&out, "%s %s", c.Action, c.Kind)
		switch o := c.Object.(type) {
		case *cluster.Task:
			fmt.Fprintf(&out, " %s.%d on %s %s/%s err=%q replaces=%s after=%s%s endpoint=%v", o.ServiceID, o.Slot,
				where(o.NodeID), o.Status.State, o.DesiredState, o.Status.Err,
				o.Replaces, o.StartAfter, attachments(o.NetworksAttachments), o.Endpoint != nil)
		case *cluster.Service:
			fmt.Fprintf(&out, " %s ports=%v vips=%d status=%+v", o.ID, o.Endpoint.Ports, len(o.Endpoint.VirtualIPs),
				o.UpdateStatus != nil)
			if u := o.UpdateStatus; u != nil {
				fmt.Fprintf(&out, " %s %s", u.State, u.Message)
			}
		case *cluster.Network:
			fmt.Fprintf(&out, " %s %s", o.ID, subnetsOf(o))
		}
		if t := c.Task; t != nil {
			fmt.Fprintf(&out, " %s desired=%s on %s%s", c.ID, t.DesiredState, where(t.NodeID),
				attachments(t.NetworksAttachments))
			if t.Status != nil {
				fmt.Fprintf(&out, " %s %q %q", t.Status.State, t.Status.Message, t.Status.Err)
			}
		}
		if n := c.Node; n != nil {
			fmt.Fprintf(&out, " %s %v", c.ID, slices.Sorted(maps.Keys(n.Attachments)))
		}
		out.WriteString("\n")
	}
	fmt.Fprintf(&out, "wake %s\n", p.Wake)
	return out.String()
}

// invariants checks what must be true after every transaction.
func (c *chaos) invariants() {
	c.t.Helper()
	snap := c.state.Snapshot()
	checkAddresses(c.t, snap)
	type place struct{ service, slot string }
	wanted := make(map[place]int)
	working := make(map[string]map[int]bool)
	for t := range snap.Tasks() {
		if cluster.Terminal(t.Status.State) || cluster.Before(t.Status.State, swarm.TaskStateAssigned) {
			continue
		}
		for _, a := range t.NetworksAttachments {
			n := snap.Node(t.NodeID)
			if net := snap.Network(a.Network.ID); n != nil && net != nil && len(a.Addresses) > 0 &&
				n.Attachments[a.Network.ID] == "" {
				c.t.Errorf("task %s is on node %s, which is not attached to network %s", c.name(t), n.ID, a.Network.ID)
			}
		}
		if t.Wanted() {
			wanted[place{t.ServiceID, t.SlotName()}]++
			if s := snap.Service(t.ServiceID); s != nil && modeOf(s) == replicatedJob && t.JobIteration.Index == iteration(s) {
				if working[s.ID] == nil {
					working[s.ID] = make(map[int]bool)
				}
				working[s.ID][t.Slot] = true
			}
		}
	}
	for id, slots := range working {
		s := snap.Service(id)
		if total, concurrent := (&service{obj: s}).completions(); len(slots) > concurrent ||
			slices.Max(slices.Collect(maps.Keys(slots))) >= total {
			c.t.Errorf("job %s of %d, %d at a time, is worked on in slots %v", id, total, concurrent, slots)
		}
	}
	for p, n := range wanted {
		if n > 2 { // one, and its successor in a start-first update
			c.t.Errorf("%s.%s has %d wanted tasks", p.service, p.slot, n)
		}
	}
	if c.t.Failed() {
		c.t.Fatalf("the latest:\n%s", tail(c.log.String()))
	}
}

func tail(s string) string { return s[max(0, len(s)-7000):] }

// recover ends all injected failures and lets an hour pass.
func (c *chaos) recover() {
	clear(c.crashing)
	clear(c.frozen)
	clear(c.missing)
	clear(c.hung)
	c.finishing["work:1"] = true
	if c.state.Snapshot().Len(cluster.KindNode) == 0 {
		c.addNode("last")
	}
	for n := range c.state.Snapshot().Nodes() {
		delete(c.down, n.ID)
		c.editNode(n.ID, func(n *cluster.Node) {
			n.Status.State, n.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
			n.Description.Resources.MemoryBytes, n.NoDataPlane = 256<<30, false
			n.Spec.Labels = map[string]string{"zone": "a"}
		})
	}
	// Change each service, so that tasks that were not restarted start again.
	for s := range c.state.Snapshot().Services() {
		c.setService(s.Spec.Name, func(s *cluster.Service) {
			s.Spec.TaskTemplate.ForceUpdate++
			if modeOf(s).job() {
				s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "work:1"}
			}
		})
	}
	c.run(time.Hour)
	c.giveUpAwaitedData()
}

// giveUpAwaitedData decides, as a person must, that the replicas that wait for their volumes start without them.
func (c *chaos) giveUpAwaitedData() {
	for t := range c.state.Snapshot().Tasks() {
		if unassigned(t) && localVolume(t.Spec.ContainerSpec) != "" {
			c.setService(t.ServiceID, func(s *cluster.Service) {
				s.Spec.Labels = map[string]string{cluster.LabelStayWithVolumes: "false"}
			})
		}
	}
	c.run(time.Hour)
}

// converged checks that everything is as its spec says.
func (c *chaos) converged() {
	c.t.Helper()
	snap := c.state.Snapshot()
	for s := range snap.Services() {
		if modeOf(s).job() {
			c.jobConverged(s)
			continue
		}
		want := 0
		if s.Spec.Mode.Global != nil {
			want = snap.Len(cluster.KindNode)
		} else {
			want = int(*s.Spec.Mode.Replicated.Replicas)
		}
		have := 0
		perSlot := make(map[string]int)
		for t := range snap.TasksOfService(s.ID) {
			perSlot[t.SlotName()]++
			if !t.Wanted() {
				continue
			}
			have++
			if !t.Running() || t.SpecVersion != s.SpecVersion && !(&service{obj: s, diffs: map[uint64]specDiff{}}).same(t) {
				c.t.Errorf("task %s", c.describe(t))
			}
		}
		if have != want {
			c.t.Errorf("service %s has %d tasks, wants %d", s.Spec.Name, have, want)
		}
		for slot, n := range perSlot {
			if n > 5 {
				c.t.Errorf("slot %s.%s keeps %d tasks", s.Spec.Name, slot, n)
			}
		}
		if st := s.UpdateStatus; st != nil && st.CompletedAt == nil {
			c.t.Errorf("service %s: %+v", s.Spec.Name, st)
		}
	}
	if c.t.Failed() {
		c.t.Fatalf("the latest:\n%s\ntasks:\n%s", tail(c.log.String()), c.table())
	}
}

// jobConverged checks that each slot's work was done, and that there is nothing else.
func (c *chaos) jobConverged(s *cluster.Service) {
	c.t.Helper()
	snap := c.state.Snapshot()
	want := snap.Len(cluster.KindNode)
	if j := s.Spec.Mode.ReplicatedJob; j != nil {
		want = int(*j.TotalCompletions)
		if *j.MaxConcurrent == 0 {
			want = 0
		}
	}
	perSlot, completed := make(map[string]int), make(map[string]int)
	for t := range snap.TasksOfService(s.ID) {
		slot := t.SlotName()
		perSlot[slot]++
		switch {
		case t.JobIteration.Index != s.JobStatus.JobIteration.Index:
			c.t.Errorf("task %s belongs to another run", c.describe(t))
		case hasCompleted(t):
			completed[slot]++
		case t.Wanted() || !cluster.Terminal(t.Status.State):
			c.t.Errorf("task %s", c.describe(t))
		}
	}
	if len(completed) != want {
		c.t.Errorf("job %s was completed in %d slots, wants %d", s.Spec.Name, len(completed), want)
	}
	for slot, n := range perSlot {
		if n > 5 {
			c.t.Errorf("slot %s.%s keeps %d tasks", s.Spec.Name, slot, n)
		}
	}
}

func (s *service) same(t *cluster.Task) bool {
	v := s.diffOf(t)
	v.placement = false
	return v == specDiff{}
}

// nothingLeaks removes all services and volumes, and checks that nothing of them is left.
func (c *chaos) nothingLeaks() {
	c.t.Helper()
	for s := range c.state.Snapshot().Services() {
		c.commit(cluster.RemoveOf(s))
	}
	c.run(time.Hour)
	for n := range c.state.Snapshot().Nodes() {
		c.editNode(n.ID, func(n *cluster.Node) { n.Description = cluster.WithVolumes(n.Description, nil) })
	}
	c.run(time.Hour)
	snap := c.state.Snapshot()
	if n := snap.Len(cluster.KindTask); n > 0 {
		c.t.Errorf("%d tasks are left", n)
	}
	for n := range snap.Nodes() {
		if len(n.Attachments) != 1 {
			c.t.Errorf("node %s is attached to %v, want ingress only", n.ID, n.Attachments)
		}
	}
	for id, n := range c.planner.allocator.networks {
		want := 1 // the gateway
		if id == "ingress" {
			want += snap.Len(cluster.KindNode)
		}
		if got, shared := n.pools[0].Held(); got != want || shared > 0 {
			c.t.Errorf("network %s: %d addresses in use, want %d", id, got, want)
		}
	}
	p := c.planner
	left := map[string]int{
		"ports":                         len(p.allocator.ports),
		"services":                      len(p.services),
		"services with pending tasks":   len(p.pendingServices),
		"unallocated services":          len(p.allocator.unallocatedServices),
		"nodes without ingress address": len(p.allocator.nodesWithoutIngressAddr),
		"entries about volumes":         p.volumes.Len(),
		"timers":                        len(p.clock.timers.at),
		"marked services":               len(p.dirty),
		"changed nodes":                 len(p.changedNodes),
		"removed nodes":                 len(p.nodes) - snap.Len(cluster.KindNode),
	}
	for what, n := range left {
		if n != 0 {
			c.t.Errorf("the planner still has %d %s", n, what)
		}
	}
}

// TestChaos changes clusters at random. Then it checks that they reach the state that their specs want, and that
// nothing leaks. Run one seed again with MINISWARM_TEST_SEED=N and -run 'TestChaos/seed=N'.
func TestChaos(t *testing.T) {
	seeds := 10
	if testAll {
		seeds = 40
	}
	for _, seed := range testseed.Range(t, seeds) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			c := newChaos(t, seed)
			c.cut, c.moves = seed%2 == 1, seed%3 > 0
			for range 150 {
				c.act()
				for range 1 + c.rand.IntN(3) {
					c.pass()
				}
				if c.rand.IntN(40) == 0 {
					c.planner = New(Options{})
					c.planner.Reset(c.state.Snapshot())
				}
			}
			c.recover()
			c.converged()
			c.scaleUpLeavesTasksAlone()
			c.nothingLeaks()
		})
	}
}

// scaleUpLeavesTasksAlone checks that scaling up changes no existing task.
func (c *chaos) scaleUpLeavesTasksAlone() {
	c.t.Helper()
	for s := range c.state.Snapshot().Services() {
		if s.Spec.Mode.Replicated == nil {
			continue
		}
		before := make(map[string]*cluster.Task)
		for t := range c.state.Snapshot().TasksOfService(s.ID) {
			if t.DesiredState != swarm.TaskStateRemove { // the new task of a slot takes over from its data record
				before[t.ID] = t
			}
		}
		n := *s.Spec.Mode.Replicated.Replicas + 1 + c.rand.Uint64N(3)
		c.setService(s.Spec.Name,
			func(s *cluster.Service) { s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} })
		c.run(time.Minute)
		for id, was := range before {
			if is := c.state.Snapshot().Task(id); is != was {
				c.t.Errorf("scaling up service %s touched task %s", s.Spec.Name, c.name(was))
			}
		}
	}
	c.giveUpAwaitedData() // a slot that comes back looks for the data that it had
	c.converged()
}

// TestIncrementalPlanEqualsPlanFromScratch compares each plan of a planner that has observed all events with that of a
// new planner, and with its own next plan if nothing was committed.
func TestIncrementalPlanEqualsPlanFromScratch(t *testing.T) {
	n := 8
	if testAll {
		n = 30
	}
	// These seeds found bugs: an update that waited for the slot of a removed node (158, 406, 504), attachments for
	// tasks that were never committed (333, 341), resources booked for tasks without addresses (492), and removed
	// constraints that had let a task stay (958).
	regressions := []uint64{158, 333, 341, 406, 492, 504, 958}
	for i, seed := range append(testseed.Range(t, n), regressions...) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			c := newChaos(t, 1000+seed)
			c.cut = seed%2 == 1
			c.compare, c.moves = true, i < n && seed%3 > 0
			c.loose = seed%4 > 1
			for range 120 {
				c.act()
				c.pass()
			}
		})
	}
}
