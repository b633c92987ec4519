package usage

import (
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// measuredReplica has run for age on the node n1, or is starting if age is negative. It uses that many MiB.
type measuredReplica struct {
	age  time.Duration
	used int64
}

// memoryCluster has the ready nodes n1 and n2, and the service web.
type memoryCluster struct {
	*History
	now   time.Time
	snap  *cluster.Snapshot
	extra []cluster.Object
	isJob bool
}

func newMemoryCluster() *memoryCluster {
	now := time.Unix(1e9, 0)
	return &memoryCluster{History: NewHistory(now), now: now}
}

// report replaces the replicas a second later, and lets n1 report them with 500 MiB of room.
func (c *memoryCluster) report(replicas ...measuredReplica) {
	c.now = c.now.Add(time.Second)
	state, web := cluster.NewState(), &cluster.Service{}
	web.ID, web.Spec.Name = "web", "web"
	if c.isJob {
		web.JobStatus = &swarm.JobStatus{}
	}
	for _, o := range append(c.extra, web) {
		state.Restore(o)
	}
	for _, id := range []string{"n1", "n2"} {
		n := &cluster.Node{}
		n.ID, n.Status.State, n.Description.Resources.MemoryBytes = id, swarm.NodeStateReady, 1<<30
		state.Restore(n)
	}
	report := Report{Node: Node{Room: Known(500 << 20)}}
	for i, r := range replicas {
		t := &cluster.Task{AppliedAt: c.now.Add(-r.age)}
		t.ID, t.ServiceID, t.NodeID, t.Slot = fmt.Sprint("t", i), "web", "n1", i+1
		t.DesiredState, t.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
		if r.age < 0 {
			t.Status.State, t.AppliedAt = swarm.TaskStateStarting, c.now.Add(-time.Hour)
		}
		if c.isJob {
			t.JobIteration = &swarm.Version{}
		}
		state.Restore(t)
		const cache = 64 << 20
		use := Replica{Memory: Known(float64(r.used<<20 + cache - shimMemory)), Cache: Known(cache)}
		report.Tasks = append(report.Tasks, TaskSample{t.ID, use})
	}
	c.snap = state.Snapshot()
	c.Add(c.snap, c.now, "n1", report)
	c.Advance(c.snap, c.now)
}

// need returns that of web in MiB, -1 if it is unmeasured.
func (c *memoryCluster) need() int64 {
	switch m := c.Memory(c.snap, c.now); {
	case m == nil:
		return 0
	case m.Services["web"] == cluster.Unmeasured:
		return -1
	default:
		return m.Services["web"] >> 20
	}
}

func TestNeedIsWhatStartedReplicasUse(t *testing.T) {
	const s, m = time.Second, time.Minute
	for name, c := range map[string]struct {
		replicas []measuredReplica
		want     int64
	}{
		"no replica":                {nil, 0},
		"none runs yet":             {[]measuredReplica{{-1, 100}}, 0},
		"one leaks":                 {[]measuredReplica{{60 * m, 900}, {20 * m, 150}, {10 * m, 140}}, 150},
		"the lower of two":          {[]measuredReplica{{m, 300}, {m - s, 100}}, 100},
		"many are loading":          {[]measuredReplica{{m, 150}, {40 * s, 20}, {40 * s, 20}, {-1, 10}}, 150},
		"they have had their time":  {[]measuredReplica{{60 * m, 150}, {6 * m, 20}, {6 * m, 20}}, 20},
		"all have just been loaded": {[]measuredReplica{{5 * s, 150}, {4 * s, 150}}, 150},
	} {
		h := newMemoryCluster()
		h.now = h.now.Add(2 * time.Hour)
		if h.report(c.replicas...); h.need() != c.want {
			t.Errorf("%s: the need is %d MiB, want %d", name, h.need(), c.want)
		}
	}
}

func TestStartingReplicasCountInFull(t *testing.T) {
	c := newMemoryCluster()
	c.now = c.now.Add(time.Hour)
	c.report(measuredReplica{time.Hour, 150}, measuredReplica{time.Hour, 150}, measuredReplica{time.Hour, 40},
		measuredReplica{time.Second, 20}, measuredReplica{-1, 10}, measuredReplica{time.Second, 200})
	m := c.Memory(c.snap, c.now)
	for i, want := range []int64{150, 150, 40, 150, 150, 200} {
		if got := m.Tasks[fmt.Sprint("t", i)]; got != want<<20 {
			t.Errorf("replica %d takes %d MiB, want %d", i, got>>20, want)
		}
	}
	if got, want := m.Nodes["n1"]>>20, int64(500+570-64); got != want {
		t.Errorf("n1 offers %d MiB, want %d", got, want)
	}
	if got := m.Nodes["n2"] >> 20; got != 512 {
		t.Errorf("before its first report, a node of 1 GiB offers %d MiB", got)
	}
	c.Add(c.snap, c.now, "n2", Report{}) // as of the release before
	if m := c.Memory(c.snap, c.now); len(m.Nodes) != 1 {
		t.Errorf("a node that reports no room counts as measured: %v", m.Nodes)
	}
}

func TestNeedOutlastsItsReplicas(t *testing.T) {
	c := newMemoryCluster()
	c.now = c.now.Add(time.Hour)
	for _, step := range []struct {
		replicas []measuredReplica
		want     int64
	}{
		{[]measuredReplica{{time.Minute, 150}}, 150},
		{nil, 150},
		{[]measuredReplica{{time.Second, 10}}, 150},
		{[]measuredReplica{{warmupTime, 10}}, 10},
	} {
		if c.report(step.replicas...); c.need() != step.want {
			t.Errorf("with %v the need is %d MiB, want %d", step.replicas, c.need(), step.want)
		}
	}
}

func TestNewLeaderWaitsForReports(t *testing.T) {
	old := measuredReplica{time.Hour, 150}
	c := newMemoryCluster()
	if c.report(old); c.need() != -1 {
		t.Errorf("before n2 has reported, the need is %d", c.need())
	}
	if c.Add(c.snap, c.now, "n2", Report{}); c.need() != 150 {
		t.Errorf("after all nodes have reported, the need is %d", c.need())
	}

	c = newMemoryCluster()
	if c.report(measuredReplica{0, 150}); c.need() != 150 {
		t.Errorf("the need of a service that this leader has started is %d", c.need())
	}
	c.report(old)
	if c.report(old); c.need() != 150 {
		t.Errorf("a node that never reports leaves the need at %d", c.need())
	}
}

func TestWhatDidNotFitWaitsAfterAPowerFailure(t *testing.T) {
	c, waiting := newMemoryCluster(), &cluster.Task{}
	waiting.ID, waiting.ServiceID, waiting.Slot, waiting.DesiredState = "waiting", "web", 9, swarm.TaskStateRunning
	waiting.Status.State, waiting.Details = swarm.TaskStatePending, &cluster.StatusDetails{Cause: cluster.CauseNoMemory}
	c.now, c.extra = c.now.Add(time.Hour), []cluster.Object{waiting}
	for _, step := range []struct {
		replicas []measuredReplica
		want     int64
	}{{nil, -1}, {[]measuredReplica{{time.Second, 10}}, -1}, {[]measuredReplica{{warmupTime, 150}}, 150}} {
		if c.report(step.replicas...); c.need() != step.want {
			t.Errorf("with %v the need is %d MiB, want %d", step.replicas, c.need(), step.want)
		}
	}
}

func TestJobsHaveNoNeed(t *testing.T) {
	c := newMemoryCluster()
	c.isJob = true
	for range 5 { // also while a new leader waits for reports
		if c.report(measuredReplica{time.Hour, 600}); c.need() != 0 {
			t.Errorf("a job needs %d MiB", c.need())
		}
	}
}

func TestNodeReportsOnlyItsOwnTasks(t *testing.T) {
	c := newMemoryCluster()
	c.now = c.now.Add(time.Hour)
	c.report(measuredReplica{time.Hour, 150})
	little := Replica{Memory: Known(1)}
	c.Add(c.snap, c.now, "n2", Report{Tasks: []TaskSample{{"t0", little}, {"removed", little}}})
	if m := c.Memory(c.snap, c.now); c.need() != 150 || len(m.Tasks) != 1 || m.Tasks["t0"] != 150<<20 {
		t.Errorf("another node has changed the estimates to %+v", m)
	}
}

// The replacements of a dead leader's replicas must not wait for its report.
func TestNewLeaderWaitsForNoNodeThatIsDown(t *testing.T) {
	c := newMemoryCluster()
	c.report(measuredReplica{time.Hour, 150})
	c.snap.Node("n2").Status.State = swarm.NodeStateDown
	if c.need() != 150 {
		t.Errorf("the need is %d", c.need())
	}
}
