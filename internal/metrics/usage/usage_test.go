package usage

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

// world has the nodes n0, n1 ..., each with one task of the service web: t0, t1 ...
type world struct {
	*History
	t     *testing.T
	state *cluster.State
	now   time.Time
}

func newWorld(t *testing.T, nodes int) *world {
	w := &world{t: t, state: cluster.NewState(), now: time.Unix(1e9, 0)}
	w.History = NewHistory(w.now)
	web := &cluster.Service{}
	web.ID, web.Spec.Name = "s", "web"
	changes := []cluster.Change{cluster.CreateOf(web)}
	for i := range nodes {
		n, task := &cluster.Node{}, &cluster.Task{}
		n.ID, n.Description.Hostname, n.Status.State = fmt.Sprint("n", i), fmt.Sprint("vm", i), swarm.NodeStateReady
		task.ID, task.ServiceID, task.NodeID, task.Slot = fmt.Sprint("t", i), web.ID, n.ID, i+1
		task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
		changes = append(changes, cluster.CreateOf(n), cluster.CreateOf(task))
	}
	w.apply(changes...)
	return w
}

func (w *world) snap() *cluster.Snapshot { return w.state.Snapshot() }

func (w *world) apply(changes ...cluster.Change) {
	w.t.Helper()
	if _, err := w.state.Apply(&cluster.Txn{Changes: changes}, w.snap().Index()+1); err != nil {
		w.t.Fatal(err)
	}
}

// pass lets time pass, in which that many nodes report the same metrics.
func (w *world) pass(d time.Duration, nodes int, n Node, r Replica) {
	for end := w.now.Add(d); w.now.Before(end); w.Advance(w.snap(), w.now) {
		w.now = w.now.Add(w.Period())
		for i := range nodes {
			w.Add(w.snap(), w.now, fmt.Sprint("n", i), Report{n, []TaskSample{{fmt.Sprint("t", i), r}}})
		}
	}
}

func (w *world) web() ServiceStats { return w.ServiceStats(w.snap(), w.now, w.snap().Service("s")) }

func TestUnknownIsNotZero(t *testing.T) {
	values := []Value{{}, Known(0), Known(0.25), Known(1 << 27), Known(-1), Known(math.Inf(1)), Known(1).Per(Known(0))}
	text, err := json.Marshal(values)
	if want := "[null,0,0.25,134217728,null,null,null]"; err != nil || string(text) != want {
		t.Fatalf("got %s, %v", text, err)
	}
	var back []Value
	if err := json.Unmarshal(text, &back); err != nil || !slices.Equal(back, values) {
		t.Errorf("got %v, %v", back, err)
	}
}

func TestReportsPassBetweenVersions(t *testing.T) {
	sent := Report{Node{CPUs: Known(2), Busy: Known(1e9)}, []TaskSample{{"t", Replica{CPU: Known(0), Waiting: Known(7)}}}}
	want := Report{Node{CPUs: Known(2)}, []TaskSample{{"t", Replica{CPU: Known(0)}}}}
	if got, err := Decode(sent.Encode()); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("absurd figures: got %+v, %v", got, err)
	}
	two, unknown := []byte{0x40, 0, 0, 0}, slices.Repeat([]byte{0xff}, 4*measured)
	for _, data := range [][]byte{slices.Concat([]byte{1}, two), slices.Concat([]byte{measured + 1}, two, unknown)} {
		if got, err := Decode(data); err != nil || got.Node != want.Node {
			t.Errorf("%d columns: got %+v, %v", data[0], got, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	data := Report{Node{CPUs: Known(2)}, []TaskSample{{"t", Replica{CPU: Known(1)}}}}.Encode()
	f.Add(data)
	f.Add(data[:len(data)-1])
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Decode(data)
		if err != nil {
			return
		}
		if again, err := Decode(r.Encode()); err != nil || !reflect.DeepEqual(again, r) {
			t.Errorf("%+v became %+v, %v", r, again, err)
		}
	})
}

func TestStatsShowOnlyWhatIsKnownNow(t *testing.T) {
	w := newWorld(t, 3)
	w.pass(time.Minute, 2, Node{}, Replica{CPU: Known(9), Memory: Known(9)})
	w.pass(Smoothing, 2, Node{}, Replica{CPU: Known(0.5), CPULimit: Known(1), Throttled: Known(0.5), Memory: Known(3)})
	want := Replica{CPU: Known(1), CPULimit: Known(2), Throttled: Known(0.5), Memory: Known(6)}
	if s := w.web(); s.Replica != want || s.Running != 3 || s.Sampled != 2 || s.Replicas[2].AgeSeconds.Known() {
		t.Errorf("got %+v", s)
	}
	if points := w.Service("s", w.now.Add(-time.Second)); len(points) != 1 || points[0].Use != want {
		t.Errorf("the service's series ends with %+v", points)
	}
	w.pass(30*time.Second, 0, Node{}, Replica{})
	if s := w.web(); s.Replica != (Replica{}) || s.Sampled != 0 || s.AgeSeconds != Known(30) {
		t.Errorf("after a silence: %+v", s)
	}
}

func TestNodesReportOnlyTheirOwnTasksAtTheirRate(t *testing.T) {
	w := newWorld(t, 2)
	busy := Replica{CPU: Known(1)}
	for range 100 {
		w.now = w.now.Add(time.Millisecond)
		w.Add(w.snap(), w.now, "n0", Report{Tasks: []TaskSample{{"t0", busy}, {"t0", busy}, {"t1", busy}, {"x", busy}}})
		w.Add(w.snap(), w.now, "stranger", Report{})
	}
	if len(w.Replica("t0", w.Began())) != 1 || w.size() != 2 {
		t.Errorf("kept %d series, and of t0 %v", w.size(), w.Replica("t0", w.Began()))
	}
}

func TestHistoryKeepsAnHourAndForgetsWhatIsGone(t *testing.T) {
	w := newWorld(t, 1)
	w.pass(90*time.Minute, 1, Node{}, Replica{CPU: Known(1)})
	w.pass(30*time.Minute, 1, Node{}, Replica{CPU: Known(2)})
	points := w.Replica("t0", time.Time{})
	first, last := points[0], points[len(points)-1]
	if len(points) > 420 || (w.now.Sub(first.Time)-Retention).Abs() > 2*minStep || !last.Time.Equal(w.now) ||
		first.Use.CPU != Known(1) || last.Use.CPU != Known(2) ||
		!slices.IsSortedFunc(points, func(a, b Point[Replica]) int { return a.Time.Compare(b.Time) }) {
		t.Errorf("%d points from %+v to %+v", len(points), first, last)
	}
	if n := len(w.Replica("t0", w.now.Add(-Detail))); n != 60 {
		t.Errorf("the last minute has %d points", n)
	}
	w.apply(cluster.RemoveOf(w.snap().Task("t0")))
	if w.Advance(w.snap(), w.now); w.Replica("t0", time.Time{}) != nil || w.Service("s", time.Time{}) == nil {
		t.Error("a task's series must end with it, and the service's must stay")
	}
	w.apply(cluster.RemoveOf(w.snap().Service("s")), cluster.RemoveOf(w.snap().Node("n0")))
	if w.Advance(w.snap(), w.now); w.size() != 0 {
		t.Errorf("%d series stay", w.size())
	}
}

func TestLargeClusterSendsLessOftenAndStaysSmall(t *testing.T) {
	need.Time(t)
	w := newWorld(t, 1000)
	w.pass(70*time.Minute, 1000, Node{}, Replica{})
	size := 0
	for _, all := range []map[string]*series{w.nodes, w.tasks} {
		for _, s := range all {
			size += 8*(cap(s.recent.times)+cap(s.older.times)) + 4*(cap(s.recent.values)+cap(s.older.values))
		}
	}
	if size > 16<<20 || w.Period() != 4*time.Second {
		t.Errorf("%d MiB with a sample in %s", size>>20, w.Period())
	}
	for tasks, want := range map[int]time.Duration{1900: 2 * time.Second, 1500: time.Second, 1e6: 32 * time.Second} {
		if got := nextPeriod(2*time.Second, 1, tasks); got != want {
			t.Errorf("%d tasks: %s", tasks, got)
		}
	}
}

func TestProblems(t *testing.T) {
	full := func(byReplicas float64) Node {
		return Node{CPUs: Known(2), Busy: Known(1.95), ReplicaCPU: Known(byReplicas)}
	}
	for name, c := range map[string]struct {
		node    Node
		replica Replica
		want    string
	}{
		"nothing is known":        {},
		"replicas fill the node":  {full(1.8), Replica{}, "vm0: the CPUs are saturated"},
		"others do, and it waits": {full(0.2), Replica{Waiting: Known(0.6)}, "vm0: the CPUs are saturated"},
		"others do, it is idle":   {full(0), Replica{Waiting: Known(0.01)}, ""},
		"it waits for its limit":  {full(0.2), Replica{Waiting: Known(0.8), Throttled: Known(1)}, ""},
		"no memory limit":         {Node{}, Replica{Memory: Known(1 << 30), MemoryLimit: Known(0)}, ""},
		"at the memory limit": {
			Node{}, Replica{Memory: Known(62 << 20), MemoryLimit: Known(64 << 20)},
			"web.1 (62MiB of 64MiB): at the memory limit",
		},
		"no memory left": {
			Node{Memory: Known(97), MemoryTotal: Known(100)}, Replica{}, "vm0: out of memory, or nearly so",
		},
		"it thrashes": {
			Node{CPUs: Known(2), Busy: Known(2), ReplicaCPU: Known(2), Memory: Known(97), MemoryTotal: Known(100)},
			Replica{}, "vm0: out of memory, or nearly so",
		},
		"a full disk": {
			Node{DiskFree: Known(1 << 30), DiskTotal: Known(1 << 36)}, Replica{},
			"vm0 (1GiB free for the engine): the disk is nearly full",
		},
	} {
		w, got := newWorld(t, 1), ""
		w.pass(20*time.Second, 1, c.node, c.replica)
		for _, p := range w.Problems(w.snap(), w.now) {
			got += p.Text
		}
		if got != c.want {
			t.Errorf("%s: got %q", name, got)
		}
		if _, lasting := w.FullNodes(w.snap(), w.now, time.Minute); lasting {
			t.Errorf("%s: 20 seconds count as a minute", name)
		}
		if w.pass(20*time.Second, 0, Node{}, Replica{}); w.Problems(w.snap(), w.now) != nil {
			t.Errorf("%s: old samples still count", name)
		}
	}
}

func TestLackOfMemoryOutlastsAKill(t *testing.T) {
	w := newWorld(t, 1)
	expect := func(d time.Duration, percent float64, want bool) {
		t.Helper()
		w.pass(d, 1, Node{Memory: Known(percent), MemoryTotal: Known(100)}, Replica{})
		if got := w.LacksMemory(w.snap(), "n0", w.now); got != want {
			t.Errorf("after %s at %.0f%%: %t", d, percent, got)
		}
	}
	expect(time.Minute, 50, false)
	expect(time.Second, 99, false) // a peak
	expect(10*time.Second, 99, true)
	expect(5*time.Second, 80, true)
	expect(20*time.Second, 80, false)

	killed := &cluster.Task{AppliedAt: w.now, Details: &cluster.StatusDetails{Cause: cluster.CauseNodeMemory}}
	killed.ID, killed.ServiceID, killed.NodeID, killed.Status.State = "killed", "s", "n0", swarm.TaskStateFailed
	w.apply(cluster.CreateOf(killed))
	expect(50*time.Second, 80, true)
	expect(20*time.Second, 80, false)
}
