package simload

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/scheduler"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// world is a cluster with a service under a steady load.
type world struct {
	// cores has the size of each node, and placement the node of each replica.
	cores     []float64
	placement []int
	limit     float64
	load      queueing.Load
	domain    bool
	// reached is the number of replicas that existed when the clients opened their connections, 0 if they reconnect.
	reached int
	// neighbor has the cores that another service wants on the first node.
	neighbor float64
	// kernel hides the requests that are younger than 20 ms, as a real node's samples do.
	kernel bool
}

func (w world) String() string {
	counts := make([]int, len(w.cores))
	for _, node := range w.placement {
		counts[node]++
	}
	return fmt.Sprintf("cores %v, replicas %v, limit %g, threads %g, level %.0f (users: %t, think %s), cost %s, wait %s, "+
		"domain %t, reached %d, neighbor %.2f, kernel %t", w.cores, counts, w.limit, w.load.Cores, w.load.Curve.At(0),
		w.load.Users, w.load.Think, w.load.Cost, w.load.Wait, w.domain, w.reached, w.neighbor, w.kernel)
}

func generate(seed uint64) world {
	r := rand.New(rand.NewPCG(seed, 127))
	oneOf := func(values ...float64) float64 { return values[r.IntN(len(values))] }
	between := func(low, high float64) float64 { return low * math.Pow(high/low, r.Float64()) }
	seconds := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)).Round(time.Microsecond) }

	w := world{limit: oneOf(0, 0, 0, 0, 0.25, 0.5, 1, 1.5, 2), domain: r.IntN(4) == 0, kernel: r.IntN(2) == 0}
	size, mixed := oneOf(1, 2, 2, 4, 4, 8), r.IntN(4) == 0
	for range 1 + r.IntN(8) {
		if mixed {
			size = oneOf(1, 2, 4, 8)
		}
		w.cores = append(w.cores, size)
	}
	// Nodes that have joined or come back later have no replicas.
	used := len(w.cores)
	if r.IntN(4) == 0 {
		used = 1 + r.IntN(used)
	}
	for i := range int(between(1, 25)) {
		w.placement = append(w.placement, i%used)
	}
	if !w.domain && r.IntN(8) == 0 {
		w.reached = 1 + r.IntN(len(w.placement))
	}
	if r.IntN(6) == 0 {
		w.neighbor = w.cores[0] * between(0.2, 1.5)
	}

	w.load = queueing.Default()
	w.load.Cores, w.load.Cost = oneOf(0, 0, 0, 1, 1, 1, 2, 4), seconds(between(0.001, 0.2))
	if r.IntN(4) == 0 {
		w.load.Wait = seconds(between(0.01, 2))
	}
	level := between(0.1, 4) * w.capacity() / w.load.Cost.Seconds()
	if w.load.Users = w.reached > 0 || r.IntN(4) > 0; w.load.Users {
		w.load.Think = seconds(oneOf(0, 0.1, 1, 3, 3))
		level = math.Ceil(level * (w.load.Think + w.load.Cost + w.load.Wait).Seconds())
		// The model divides users evenly, and a part of a user is none.
		replicas := float64(len(w.placement))
		level = math.Ceil(level/replicas) * replicas
	}
	w.load.Curve = queueing.Constant(level)
	return w
}

// capacity returns the cores that the replicas can use together.
func (w world) capacity() (cores float64) {
	each, used := math.Inf(1), make([]float64, len(w.cores))
	for _, most := range []float64{w.limit, w.load.Cores} {
		if most > 0 {
			each = min(each, most)
		}
	}
	for _, node := range w.placement {
		used[node] = min(used[node]+each, w.cores[node])
	}
	for _, u := range used {
		cores += u
	}
	return cores
}

func nodeID(i int) string { return fmt.Sprintf("node%02d", i) }

func (w world) snapshot() *cluster.Snapshot {
	state := cluster.NewState()
	for i, cores := range w.cores {
		n := &cluster.Node{}
		n.ID, n.Description.Hostname, n.Description.Resources.NanoCPUs = nodeID(i), nodeID(i), int64(cores*1e9)
		n.Status.State, n.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
		state.Restore(n)
	}
	for name, placement := range map[string][]int{"web": w.placement, "neighbor": {0}} {
		svc := &cluster.Service{}
		svc.ID, svc.Spec.Name = name, name
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(len(placement)))}
		svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: name}
		if name == "web" {
			svc.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: int64(w.limit * 1e9)}}
			if w.domain {
				svc.Spec.Labels = map[string]string{cluster.LabelDomain: "example.com"}
			}
		}
		state.Restore(svc)
		for i, node := range placement {
			t := &cluster.Task{AppliedAt: start}
			t.ID, t.ServiceID, t.Slot, t.NodeID = fmt.Sprintf("%s%03d", name, i), name, i+1, nodeID(node)
			t.Spec, t.DesiredState, t.Status.State = svc.Spec.TaskTemplate, swarm.TaskStateRunning, swarm.TaskStateRunning
			state.Restore(t)
		}
	}
	return state.Snapshot()
}

// scaled returns the world with a number of replicas. The scheduler places the new ones.
func (w world) scaled(replicas int) world {
	snap := w.snapshot()
	t := &cluster.Task{}
	t.ServiceID, t.Spec, t.DesiredState = "web", snap.Service("web").Spec.TaskTemplate, swarm.TaskStateRunning
	result := scheduler.FromSnapshot(snap).Place(scheduler.Group{Task: t, N: replicas - len(w.placement)}, start)
	w.placement = slices.Clone(w.placement)
	for _, p := range result.Placements {
		for node := range w.cores {
			if nodeID(node) == p.NodeID {
				w.placement = append(w.placement, node)
			}
		}
	}
	return w
}

// withMachines returns the world with more nodes of a size. Each gets as many replicas as the others that have some.
func (w world) withMachines(n int, size float64) world {
	used := slices.Max(w.placement) + 1
	each := (len(w.placement) + used - 1) / used
	w.cores, w.placement = slices.Clone(w.cores), slices.Clone(w.placement)
	for range n {
		w.placement = append(w.placement, slices.Repeat([]int{len(w.cores)}, each)...)
		w.cores = append(w.cores, size)
	}
	return w
}

// outcome is the steady state of a world.
type outcome struct {
	queueing.Second
	// latency is the mean time in seconds that a client waits, for a response or for its timeout.
	latency float64
	// busiest is the largest share that a replica uses of the CPU time that it can get.
	busiest float64
	snap    *cluster.Snapshot
	state   *State
}

func (w world) play() outcome {
	neighbor := queueing.Default()
	neighbor.Curve = queueing.Constant(w.neighbor / neighbor.Cost.Seconds())
	c := Cluster{Snapshot: w.snapshot(), Led: true}
	r := nextRound(nil, c, []serviceLoad{{serviceID: "web", load: &w.load}, {serviceID: "neighbor", load: &neighbor}})
	r.services[0].Level, r.services[1].Level = w.load.Curve.At(0), neighbor.Curve.At(0)
	if w.reached > 0 { // the other replicas become a service without load
		web := &r.services[0]
		r.services = append(r.services, queueing.Service{Load: web.Load, Replicas: web.Replicas[w.reached:]})
		r.tasks = append(r.tasks, r.tasks[0][w.reached:])
		r.services[0].Replicas = r.services[0].Replicas[:w.reached]
	}
	const seconds = 60
	o := outcome{snap: c.Snapshot, state: &State{
		loads: r.loads, time: start.Add(seconds * time.Second), leaderSeconds: retainedRounds,
	}}
	for range seconds {
		r = nextRound(r, c, r.loads)
		o.Second, o.state.rounds = queueing.Step(r.cores, r.services)[0], append(o.state.rounds, r)
	}
	o.latency = (o.Answered*o.Mean + o.Failed*w.load.Timeout.Seconds()) / (o.Answered + o.Failed)
	for _, replica := range r.services[0].Replicas {
		o.busiest = max(o.busiest, replica.Busy())
	}
	return o
}

func (w world) diagnose(o outcome) usage.Verdict {
	now := o.state.time
	in := bottleneck.Gather(o.state.History(now), o.snap, o.snap.Service("web"), now)
	for _, r := range in.Replicas {
		for i := range r.Samples {
			use := &r.Samples[i].Use
			if open := use.Unanswered.Or(0); w.kernel && open > 0 {
				latency := open * w.load.Cost.Seconds() / use.CPU.Or(0) // Little's law
				use.Unanswered = usage.Known(open * math.Exp(-0.02/latency))
			}
		}
	}
	return o.state.diagnose(in, "web")
}
