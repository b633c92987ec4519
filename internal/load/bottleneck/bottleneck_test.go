package bottleneck

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// use is a replica's sample in plain numbers. A negative one is unknown.
type use struct {
	cpu, limit, throttled, waiting, memory, kills, arriving, open float64
	unanswered                                                    usage.Value
	// proxied has the metrics of the proxies.
	proxied usage.Replica
}

func (u use) sample() usage.Replica {
	k := usage.Known
	if u.open == 0 { // as the meter says of a replica that listens
		u.unanswered = k(0)
	}
	return usage.Replica{
		CPU: k(u.cpu), CPULimit: k(u.limit), Throttled: k(u.throttled), Waiting: k(u.waiting), Kills: k(u.kills),
		Memory: k(u.memory * (1 << 20)), MemoryLimit: k(100 << 20), NewConnections: k(u.arriving),
		OpenConnections: k(u.open), Unanswered: u.unanswered, Requests: u.proxied.Requests, Errors: u.proxied.Errors,
		RequestMillis: u.proxied.RequestMillis, OpenRequests: u.proxied.OpenRequests,
	}
}

// stage is a service whose replicas are spread over nodes with two cores. Nodes beyond the replicas are empty.
type stage struct {
	nodes, replicas int
	// others is the CPU time of other work on each node with a replica, steal the part of it that is stolen.
	others, steal float64
	use           func(replica, second int) use
	// unsampled reports whether a node sends nothing.
	unsampled func(node, second int) bool
	edit      func(*cluster.State, *cluster.Service)
}

// absent is a replica that does not run yet.
var absent = use{cpu: -1}

// from returns replicas that start in a second.
func from(first int, u use) func(int, int) use {
	return func(_, second int) use {
		if second < first {
			return absent
		}
		return u
	}
}

func each(u use) func(int, int) use { return func(int, int) use { return u } }

// play returns the diagnosis after each second.
func (s stage) play(seconds int) (diagnoses []usage.Verdict) {
	state, svc := cluster.NewState(), &cluster.Service{}
	svc.ID, svc.Spec.Name, svc.Spec.Mode.Replicated = "web", "web", &swarm.ReplicatedService{}
	for i := range s.nodes {
		n := &cluster.Node{}
		n.ID, n.Description.Hostname = fmt.Sprint("node", i), fmt.Sprint("node", i)
		n.Status.State, n.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
		state.Restore(n)
	}
	for i := range s.replicas {
		t := &cluster.Task{AppliedAt: start}
		t.ID, t.ServiceID, t.Slot, t.NodeID = fmt.Sprint("task", i), svc.ID, i+1, fmt.Sprint("node", i%s.nodes)
		t.DesiredState, t.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
		state.Restore(t)
	}
	if s.edit != nil {
		s.edit(state, svc)
	}
	state.Restore(svc)
	snap, h := state.Snapshot(), usage.NewHistory(start)
	for second := 1; second <= seconds; second++ {
		now := start.Add(time.Duration(second) * time.Second)
		for n := range s.nodes {
			var r usage.Report
			busy := 0.0
			for i := n; i < s.replicas; i += s.nodes {
				u := s.use(i, second)
				if u == absent {
					continue
				}
				busy += u.cpu
				r.Tasks = append(r.Tasks, usage.TaskSample{ID: fmt.Sprint("task", i), Use: u.sample()})
			}
			if n < s.replicas {
				busy += s.others
			}
			r.Node = usage.Node{CPUs: usage.Known(2), Busy: usage.Known(min(busy, 2)), Steal: usage.Known(s.steal)}
			if s.unsampled == nil || !s.unsampled(n, second) {
				h.Add(snap, now, fmt.Sprint("node", n), r)
			}
		}
		diagnoses = append(diagnoses, Of(Gather(h, snap, svc, now)))
	}
	return diagnoses
}

func withVolume(_ *cluster.State, s *cluster.Service) {
	s.Spec.Mode.Replicated.Replicas = new(uint64(1))
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
	}
}

func TestBottlenecks(t *testing.T) {
	old := func(busy use) func(int, int) use {
		return func(replica, _ int) use {
			if replica < 2 {
				return busy
			}
			return use{cpu: busy.cpu / 10, limit: busy.limit, arriving: 1} // its health check
		}
	}
	queue := func(waiting float64) func(int, int) use {
		return each(use{cpu: 0.04, waiting: waiting, open: 75, unanswered: usage.Known(60)})
	}
	for name, c := range map[string]struct {
		stage
		code, says string
		futile     bool
	}{
		"the story's twelve replicas on full nodes": {
			stage{nodes: 3, replicas: 12, use: each(use{cpu: 0.5, waiting: 0.5, open: 100})},
			NodesFull, "100% of 6 cores are busy, 6.00 with this service; more replicas will not help: add at least 2 ", true},
		"full nodes without pressure files": {
			stage{nodes: 3, replicas: 12, use: each(use{cpu: 0.5, waiting: -1})}, NodesFull, "at least 2 machines", true},
		"the same, shared with other services": {
			stage{nodes: 1, replicas: 1, others: 1.4, use: each(use{cpu: 0.6, waiting: -1})}, NodesFull, "is full", false},
		"nearly full nodes show the demand": {
			stage{nodes: 3, replicas: 12, use: each(use{cpu: 0.46, waiting: 0.3})}, NodesFull, "add about 1 machine ", false},
		"stolen time fills a node": {
			stage{nodes: 1, replicas: 2, others: 1.4, steal: 1.4, use: each(use{cpu: 0.3, waiting: 0.6})},
			NodesFull, "1.40 are stolen", true},
		"more replicas would take CPU time from other programs": {
			stage{nodes: 1, replicas: 1, others: 1.2, use: each(use{cpu: 0.8, waiting: 0.5})},
			NodesFull, "add at least 1 machine", false},
		"limits that add up to the node": {
			stage{nodes: 1, replicas: 4, use: each(use{cpu: 0.49, limit: 0.5, throttled: 0.7, waiting: 0.5})},
			NodesFull, "node0 is full", true},
		"a full node beside an empty one": {
			stage{nodes: 2, replicas: 1, use: each(use{cpu: 2, waiting: 0.5})},
			NodesFull, "add replicas, for example 2 in all", false},
		"an empty node that a constraint excludes": {
			stage{nodes: 2, replicas: 1, use: each(use{cpu: 2}), edit: func(_ *cluster.State, s *cluster.Service) {
				s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==node0"}}
			}}, NodesFull, "will not help", true},
		"pressure from the replica's own limit": {
			stage{nodes: 2, replicas: 2, use: each(use{cpu: 0.25, limit: 0.25, throttled: 1, waiting: 0.75})},
			Throttled, "0.25 of 0.25 cores, throttled in 100% of periods", false},
		"a small limit on a node that others fill": {
			stage{nodes: 1, replicas: 1, others: 2, use: each(use{cpu: 0.1, limit: 0.1, throttled: 1, waiting: 0.9})},
			Throttled, "raise it with --limit-cpu", false},
		"single requests that are throttled": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 0.08, limit: 0.25, throttled: 0.6, open: 1})},
			Idle, "0.08", true},
		"one core each": {
			stage{nodes: 2, replicas: 2, use: each(use{cpu: 0.99, open: 50, arriving: 50})},
			SingleThreaded, "each of 2 replicas uses one core (0.99)", false},
		"one core each, with a limit above it and no pressure files": {
			stage{nodes: 2, replicas: 2, use: each(use{cpu: 1, limit: 1.5, waiting: -1})},
			SingleThreaded, "add replicas", false},
		"one core on average is not one thread": {
			stage{nodes: 1, replicas: 1, use: func(_, s int) use { return use{cpu: 0.5 + float64(s%2), open: 1} }},
			Idle, "1.00", false},
		"two busy workers": {
			stage{nodes: 2, replicas: 1, others: -1, use: each(use{cpu: 2})}, SingleThreaded, "one for each worker", false},
		"old replicas keep the clients": {
			stage{nodes: 4, replicas: 4, use: old(use{cpu: 1, open: 20})}, Uneven, "2 of 4 replicas get almost no load", true},
		"also if they are throttled": {
			stage{nodes: 4, replicas: 4, use: old(use{cpu: 0.05, limit: 0.05, throttled: 1, open: 20})},
			Uneven, "20 open", true},
		"also if they wait for few workers": {
			stage{nodes: 3, replicas: 12, use: func(replica, _ int) use {
				if replica < 4 {
					return use{cpu: 0.01, open: 15, unanswered: usage.Known(15)}
				}
				return use{cpu: 0.01, arriving: 1}
			}}, Uneven, "8 of 12 replicas get almost no load", true},
		"a steady core without a queue": {
			stage{nodes: 2, replicas: 2, use: each(use{cpu: 1, open: 50, unanswered: usage.Known(1)})},
			Unknown, "no queue is visible", false},
		"clients that keep their connections must reconnect": {
			stage{nodes: 2, replicas: 2, use: each(use{cpu: 1, open: 50, unanswered: usage.Known(40)})},
			SingleThreaded, "4 in all, and make clients reconnect", false},
		"a new replica would lack the data": {
			stage{nodes: 2, replicas: 1, use: each(use{cpu: 1}), edit: withVolume},
			SingleThreaded, "lack the data in the local volume data", false},
		"a database that fills its node": {
			stage{nodes: 2, replicas: 1, use: each(use{cpu: 2, waiting: 0.5}), edit: withVolume},
			NodesFull, "or use a larger machine (a new replica would lack", false},
		"a job on one core of an idle node": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 1}), edit: func(_ *cluster.State, s *cluster.Service) {
				s.Spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
			}}, SingleThreaded, "let the program use more cores", false},
		"a limit just below one core": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 0.9, limit: 0.9, throttled: 1, waiting: 0.1})},
			Throttled, "raise it", false},
		"a node that has only just joined": {
			stage{nodes: 2, replicas: 1, use: each(use{cpu: 2, waiting: 0.5}), unsampled: func(n, _ int) bool { return n == 1 },
				edit: func(state *cluster.State, _ *cluster.Service) {
					state.Snapshot().Node("node1").Description.Resources.NanoCPUs = 2e9
				}}, NodesFull, "add replicas", false},
		"one client at each limit": {
			stage{nodes: 1, replicas: 4, use: each(use{
				cpu: 0.5, limit: 0.5, throttled: 1, waiting: 0.5, open: 1, unanswered: usage.Known(1),
			})}, Unknown, "few requests wait there", false},
		"an unused pool on some replicas": {
			stage{nodes: 4, replicas: 4, use: old(use{cpu: 0.01, open: 20})}, Idle, "40 open", true},
		"a slow database behind it": {
			stage{nodes: 2, replicas: 2, use: each(use{cpu: 0.02, open: 40, arriving: 20})}, Waiting, "about 2.0 s", false},
		"clients that wait in waves": {
			stage{nodes: 1, replicas: 1, use: func(_, s int) use {
				return use{open: 40, arriving: 40 * float64(1-min(s%3, 1))}
			}},
			Waiting, "40 open", false},
		"nothing is answered any more": {
			stage{nodes: 1, replicas: 1, use: func(_, s int) use { return use{open: 10 * float64(s), arriving: 10} }},
			Waiting, "the backlog is growing", false},
		"an unused pool and quick requests": {
			stage{nodes: 1, replicas: 1, use: each(use{open: 20, arriving: 20, unanswered: usage.Known(0)})},
			Idle, "20 open", true},
		"an unused pool and slow requests": {
			stage{nodes: 1, replicas: 1, use: each(use{open: 500, arriving: 10, unanswered: usage.Known(20)})},
			Waiting, "about 2.0 s", false},
		"slow answers on kept connections": {
			stage{nodes: 3, replicas: 12, use: each(use{open: 2, unanswered: usage.Known(1.5)})},
			Waiting, "18 of 24 open connections await a response", false},
		"clients that have replied to a ping": {
			stage{nodes: 1, replicas: 1, use: each(use{open: 1000, arriving: 3, unanswered: usage.Known(250)})},
			Idle, "1000 open", false},
		"replicas that have just filled their node": {
			stage{nodes: 1, replicas: 4, use: from(34, use{cpu: 0.5, waiting: 0.5})},
			NodesFull, "100% of 2 cores", true},
		"one thread that gets half a core": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 0.54, waiting: 0.45})}, Unknown, "45% of the time", false},
		"busy, and most requests wait": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 0.6, open: 40, unanswered: usage.Known(38)})},
			Waiting, "38 of 40", false},
		"no processor on a node that is not full": {
			stage{nodes: 1, replicas: 2, use: each(use{cpu: 0.2, waiting: 0.8})}, Unknown, "80% of the time", false},
		"a queue on nodes whose machine is crowded": {
			stage{nodes: 3, replicas: 4, use: queue(0.72)},
			Unknown, "each of 4 replicas waits for a CPU 72% of the time", false},
		"a queue and less CPU pressure": {
			stage{nodes: 3, replicas: 4, use: queue(0.4)},
			Unknown, "for a CPU 40% of the time", false},
		"a slow database and a little CPU pressure": {
			stage{nodes: 3, replicas: 4, use: queue(0.15)},
			Waiting, "such as a database", false},
		"almost no CPU time on a full node": {
			stage{nodes: 1, replicas: 4, others: 2, use: each(use{cpu: 0.01, waiting: 0.66, open: 1})},
			NodesFull, "node0 is full", false},
		"memory has just grown to the limit": {
			stage{nodes: 1, replicas: 1, use: func(_, s int) use { return use{memory: 11 + 80*float64(s/40)} }},
			Memory, "91MiB of 100MiB", false},
		"a database with idle pools": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 0.01, open: 200})}, Idle, "200 open", true},
		"small pools and health checks": {
			stage{nodes: 3, replicas: 3, use: each(use{cpu: 0.02, open: 5, arriving: 1})}, Idle, "15 open", true},
		"pools and a few short connections": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 0.01, open: 200, arriving: 3})}, Idle, "200 open", false},
		"a pool that has just been opened": {
			stage{nodes: 1, replicas: 1, use: func(_, s int) use {
				return use{open: 50 * float64(min(s/34, 1)), arriving: map[int]float64{34: 50}[s]}
			}}, Idle, "keeps up", true},
		"the story's users, who wait between requests": {
			stage{nodes: 3, replicas: 12, use: each(use{cpu: 0.2, open: 167})}, Idle, "can only shorten its responses", false},
		"many short connections": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 0.3, open: 5, arriving: 600})}, Idle, "600 new", false},
		"a quiet service on a full node": {
			stage{nodes: 1, replicas: 2, others: 2, use: each(use{cpu: 0.01, waiting: 0.3, open: 1})},
			Idle, "keeps up", false},
		"the same without pressure files": {
			stage{nodes: 1, replicas: 2, others: 2, use: each(use{cpu: 0.01, waiting: -1, open: 1})},
			Idle, "keeps up", false},
		"unknown connections": {
			stage{nodes: 1, replicas: 1, use: each(use{open: -1, arriving: -1})}, Unknown, "cannot be counted", false},
		"only health checks": {
			stage{nodes: 2, replicas: 4, use: each(use{cpu: 0.01, arriving: 1})}, Idle, "almost no traffic", false},
		"a worker with a port that nobody calls": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 0.4})}, Unknown, "with no clients", false},
		"at the memory limit": {
			stage{nodes: 1, replicas: 2, use: each(use{memory: 97})}, Memory, "97MiB of 100MiB", false},
		"workers are killed": {
			stage{nodes: 1, replicas: 1, use: func(_, s int) use { return use{memory: 50, kills: float64(s / 3)} }},
			Memory, "killed", false},
		"a kill long ago": {stage{nodes: 1, replicas: 1, use: each(use{memory: 50, kills: 3})}, Idle, "almost no traffic", false},
		"a node kills tasks, which fills its CPUs": {
			stage{nodes: 2, replicas: 2, use: each(use{cpu: 2}), edit: func(state *cluster.State, _ *cluster.Service) {
				t := &cluster.Task{AppliedAt: start}
				t.ID, t.ServiceID, t.NodeID, t.Status.State = "dead", "other", "node1", swarm.TaskStateFailed
				t.Status.Err = statuscode.NodeOutOfMemory.Text()
				state.Restore(t)
			}}, Memory, "out of memory, or nearly so, on node1", true},
		"a node has killed the only replica": {
			stage{nodes: 1, edit: func(state *cluster.State, _ *cluster.Service) {
				t := &cluster.Task{AppliedAt: start}
				t.ID, t.ServiceID, t.NodeID, t.Status.State = "dead", "web", "node0", swarm.TaskStateFailed
				t.Status.Err = statuscode.NodeOutOfMemory.Text()
				state.Restore(t)
			}}, Memory, "on node0", true},
		"tasks die before they are sampled": {
			stage{nodes: 1, edit: func(state *cluster.State, _ *cluster.Service) {
				t := &cluster.Task{AppliedAt: start}
				t.ID, t.ServiceID, t.Status.State = "dead", "web", swarm.TaskStateFailed
				t.Status.Err = statuscode.OverMemoryLimit.Text("8MiB")
				state.Restore(t)
			}}, Memory, "1 task exited", false},
		"no replica": {stage{nodes: 1}, Unknown, "no running replicas", false},
		"old nodes": {
			stage{nodes: 2, replicas: 2, use: each(use{}), unsampled: func(n, _ int) bool { return n == 1 }},
			Unknown, "1 of 2 replicas", false},
		"one old node among three": {
			stage{nodes: 3, replicas: 3, use: each(use{cpu: 1}), unsampled: func(n, _ int) bool { return n == 1 }},
			SingleThreaded, "excluding 1 replica without metrics", false},
		"stale samples": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 1}), unsampled: func(_, s int) bool { return s > 33 }},
			Unknown, "too few recent samples", false},
		"too few samples": {
			stage{nodes: 1, replicas: 1, use: each(use{cpu: 1}), unsampled: func(_, s int) bool { return s < 38 }},
			Unknown, "too few recent samples", false},
	} {
		v := c.play(40)[39]
		if v.Code != c.code || !strings.Contains(Sentence(v), c.says) || v.Futile != c.futile {
			t.Errorf("%s: %s (futile: %v): %s\nwant %s (%v): ...%s...", name, v.Code, v.Futile, Sentence(v),
				c.code, c.futile, c.says)
		}
	}
}

func TestReplicasThatMostlyWaitForACPUAreNotIdleOrWaiting(t *testing.T) {
	k := usage.Known
	for traffic, base := range map[string]use{
		"no clients":      {},
		"a pool":          {open: 20, unanswered: k(0)},
		"a queue":         {open: 20, unanswered: k(18)},
		"new connections": {open: 40, arriving: 20},
		"a domain": {open: 20, unanswered: k(8), proxied: usage.Replica{
			Requests: k(10), RequestMillis: k(800), OpenRequests: k(8),
		}},
	} {
		for _, c := range []struct {
			affected                    int
			cpu, limit, waiting, others float64
		}{
			{affected: 4, cpu: 0.04, waiting: 0.72},
			{affected: 4, cpu: 0.005, waiting: 0.95},
			{affected: 4, cpu: 0.005, waiting: 0.55, others: 2},
			{affected: 4, cpu: 0.02, limit: 0.05, waiting: 0.55},
			{affected: 1, cpu: 0.04, waiting: 0.9},
			{affected: 1, cpu: 0.005, waiting: 0.55, others: 2},
		} {
			v := stage{nodes: 4, replicas: 4, others: c.others, use: func(replica, _ int) use {
				u := base
				if u.cpu, u.limit = c.cpu, c.limit; replica < c.affected {
					u.waiting = c.waiting
				}
				return u
			}}.play(15)[14]
			if v.Code == Idle || v.Code == Waiting {
				t.Errorf("%s, %+v: %s: %s", traffic, c, v.Code, Sentence(v))
			}
		}
	}
}

func changes(diagnoses []usage.Verdict) (n int) {
	for i, v := range diagnoses[1:] {
		if v.Code != diagnoses[i].Code {
			n++
		}
	}
	return n
}

func TestNoiseDoesNotChangeTheDiagnosis(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.First(t)+1, 1))
	// Now and then a second is a pause, and the others vary.
	noisy := stage{nodes: 1, replicas: 1, use: func(_, second int) use {
		return use{cpu: (0.97 + 0.06*r.Float64()) * float64(min(second%17, 1))}
	}}
	if all := noisy.play(200)[15:]; changes(all) > 0 || all[0].Code != SingleThreaded {
		t.Errorf("%d changes from %s", changes(all), all[0])
	}
}

func TestADiagnosisAtAThresholdLastsSomeSeconds(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.First(t)+1, 2))
	edge := stage{nodes: 1, replicas: 1, use: func(int, int) use { return use{cpu: 0.82 + 0.06*r.Float64()} }}
	all := edge.play(600)[30:]
	if n := changes(all); n == 0 || n > len(all)/12 {
		t.Errorf("%d changes in %d seconds", n, len(all))
	}
}

func TestTheDiagnosisFollowsTheLoad(t *testing.T) {
	busyLater := func(_, s int) use { return use{cpu: float64(min(s/30, 1)), open: 1} }
	all := stage{nodes: 1, replicas: 1, use: busyLater}.play(45)
	if all[28].Code != Idle || all[44].Code != SingleThreaded || changes(all[10:]) != 1 {
		t.Errorf("verdicts: %v", all)
	}
}

func TestBottlenecksWithRequests(t *testing.T) {
	// The proxies always keep 100 connections.
	with := func(cpu, requests, errors, millis, open float64) use {
		k := usage.Known
		return use{cpu: cpu, open: 100, unanswered: k(0), proxied: usage.Replica{
			Requests: k(requests), Errors: k(errors), RequestMillis: k(millis), OpenRequests: k(open),
		}}
	}
	for name, c := range map[string]struct {
		first, second use
		code, says    string
	}{
		"quick":        {with(0.2, 1000, 1, 5, 5), use{}, Idle, "(2000 requests/s, mean latency 5.0 ms, 0.1% errors)"},
		"slow":         {with(0.1, 10, 0, 800, 8), use{}, Waiting, "16 requests await"},
		"slow, busy":   {with(0.6, 10, 0, 800, 8), use{}, Unknown, "try more replicas"},
		"WebSockets":   {with(0.1, 10, 0, 5, 500), use{}, Idle, "keeps up"},
		"none ends":    {with(0, 0, 0, -1, 25), use{}, Unknown, "none of 50 open requests has completed"},
		"errors":       {with(0.1, 10, 5, 2, 0), use{}, Unknown, "50% errors"},
		"few, all bad": {with(0, 0.1, 0.1, 2, 0), use{}, Unknown, "100% errors"},
		"one bad":      {with(0, 1, 0.1, 2, 0), use{}, Idle, "10% errors"},
		"a full core":  {with(1, 10, 0, 800, 8), use{}, SingleThreaded, "latency 800 ms"},
		"one client":   {with(1, 100, 0, 80, 8), with(0, 0, 0, -1, 0), Uneven, "--balance source"},
		"a light one":  {with(0.6, 100, 0, 20, 2), with(0, 0, 0, -1, 0), Idle, "keeps up"},
	} {
		v := stage{nodes: 2, replicas: 2, use: func(replica, _ int) use {
			if replica == 1 && c.second != (use{}) {
				return c.second
			}
			return c.first
		}}.play(15)[14]
		if v.Code != c.code || !strings.Contains(Sentence(v), c.says) {
			t.Errorf("%s: %s: %s\nwant %s: ...%s...", name, v.Code, Sentence(v), c.code, c.says)
		}
	}
}

func TestANewReplicaDoesNotHideItsErrors(t *testing.T) {
	now, k := time.Unix(1e9, 0), usage.Known
	old, young, node := Replica{NodeID: "n"}, Replica{NodeID: "n", Started: now.Add(-2 * time.Second)}, Node{}
	for age := 9 * time.Second; age >= 0; age -= time.Second {
		at := now.Add(-age)
		node.Samples = append(node.Samples, usage.Point[usage.Node]{Time: at, Use: usage.Node{CPUs: k(2), Busy: k(0.1)}})
		p := usage.Point[usage.Replica]{Time: at, Use: usage.Replica{CPU: k(0.03), Requests: k(6), Errors: k(0)}}
		if old.Samples = append(old.Samples, p); at.After(young.Started) {
			p.Use.Errors = k(6)
			young.Samples = append(young.Samples, p)
		}
	}
	in := Input{Now: now, Period: time.Second, Replicas: []Replica{old, young}, Nodes: map[string]Node{"n": node}}
	v, _ := in.at(now)
	if v.Code != Unknown || !strings.Contains(v.Text, "50% errors") {
		t.Errorf("%s: %s", v.Code, v.Text)
	}
}

// steady returns the input for one replica on a node with two cores, of which some are busy.
func steady(u use, busy float64) Input {
	r, node := Replica{NodeID: "own"}, Node{}
	own := usage.Node{CPUs: usage.Known(2), Busy: usage.Known(busy)}
	for second := range 10 {
		at := start.Add(time.Duration(second-9) * time.Second)
		r.Samples = append(r.Samples, usage.Point[usage.Replica]{Time: at, Use: u.sample()})
		node.Samples = append(node.Samples, usage.Point[usage.Node]{Time: at, Use: own})
	}
	return Input{
		Now: start, Period: time.Second, Replicas: []Replica{r}, Nodes: map[string]Node{"own": node},
		Eligible: map[string]usage.Node{"own": own},
	}
}

func TestStarvedReplicasNeedAFreeNode(t *testing.T) {
	in := steady(use{cpu: 0.3, limit: 0.5, waiting: 0.6, open: 5, unanswered: usage.Known(1)}, 2)
	if starved, noCPU := Starved(in); !starved || noCPU == "" {
		t.Errorf("in a full cluster: %t, %q", starved, noCPU)
	}
	in.Eligible["free"] = usage.Node{CPUs: usage.Known(2), Busy: usage.Known(0)}
	if starved, noCPU := Starved(in); !starved || noCPU != "" {
		t.Errorf("beside a free node: %t, %q", starved, noCPU)
	}
	in.Replicas[0].Samples = nil
	if starved, noCPU := Starved(in); starved || noCPU != "" {
		t.Errorf("without samples: %t, %q", starved, noCPU)
	}
}

func TestOneBusyNodeDoesNotHideIdleOnes(t *testing.T) {
	in := steady(use{cpu: 1, open: 50, arriving: 50}, 1)
	for i := range 20 {
		in.Eligible[fmt.Sprint(i)] = usage.Node{CPUs: usage.Known(2), Busy: usage.Known(0)}
	}
	in.Eligible["0"] = usage.Node{CPUs: usage.Known(2), Busy: usage.Known(2)}
	if v, _ := in.at(start); v.Advice != "add replicas, for example 4 in all" {
		t.Error(Sentence(v))
	}
}

func TestAdviceFitsTheClients(t *testing.T) {
	k := usage.Known
	proxied := usage.Replica{Requests: k(10), RequestMillis: k(800), OpenRequests: k(8)}
	for name, c := range map[string]struct {
		use
		want string
	}{
		"none":     {use{cpu: 1}, "add replicas, for example 2 in all"},
		"a domain": {use{cpu: 1, open: 9, unanswered: k(8), proxied: proxied}, "add replicas, for example 2 in all"},
		"only one": {
			use{cpu: 0.5, limit: 0.5, throttled: 1, waiting: 0.5, open: 1, unanswered: k(1)}, "raise it with --limit-cpu",
		},
	} {
		in := steady(c.use, c.cpu)
		if v, _ := in.at(start); v.Advice != c.want {
			t.Errorf("%s: %s", name, Sentence(v))
		}
	}
}

func TestNewReplicasDoNotGoToAPausedNode(t *testing.T) {
	in := steady(use{cpu: 1}, 1)
	in.Eligible = map[string]usage.Node{"full": {CPUs: usage.Known(2), Busy: usage.Known(2), Steal: usage.Known(2)}}
	if v, _ := in.at(start); strings.Contains(v.Advice, "add replicas") {
		t.Error(Sentence(v))
	}
}
