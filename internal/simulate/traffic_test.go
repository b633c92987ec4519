package simulate

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/load/simload"
)

// loadedWorld returns nodes of two cores, on which the service web has that autoscaling policy and rate.
func loadedWorld(t testing.TB, nodes int, replicas uint64, policy string, rate queueing.Curve) (*World, string) {
	w, machine := New(Options{SubnetSize: 16}), Machine{}
	machine.Description.Resources.NanoCPUs = 2e9
	for _, e := range []EventFunc{
		func(w *World) error { return w.Join(slices.Repeat([]Machine{machine}, nodes)...) },
		create("web", replicas, 0, swarm.Placement{}),
		func(w *World) error {
			s := *w.Snapshot().ServiceNamed("web")
			s.Spec.Labels = map[string]string{cluster.LabelAutoscale: policy}
			return w.Commit(cluster.UpdateOf(&s))
		},
		setRate(rate),
	} {
		if _, err := w.Do(e); err != nil {
			t.Fatal(err)
		}
	}
	return w, w.Snapshot().ServiceNamed("web").ID
}

func setRate(rate queueing.Curve) EventFunc {
	return func(w *World) error {
		l := queueing.Default()
		l.Curve = rate
		return w.SetLoad(w.Snapshot().ServiceNamed("web"), l)
	}
}

func waves(seconds int, peak float64) (c queueing.Curve) {
	for i := range seconds {
		c = append(c, queueing.Point{Second: i, Level: peak * (0.55 + 0.45*math.Sin(float64(i)/100))})
	}
	return c
}

// transcript tells all that a reader of the frames could see.
func transcript(frames []Frame, id string) (lines []string) {
	for _, f := range frames {
		last, _ := f.Traffic.Latest(id)
		lines = append(lines, fmt.Sprint(f.Time.Sub(Start), f.Lines(), last, f.Traffic.Stats(f.Snapshot, f.Time).Services))
	}
	return lines
}

func TestACloneGoesOnLikeItsWorld(t *testing.T) {
	w, id := loadedWorld(t, 4, 2, "max=20,cpu=0.5,shrink-after=1m", waves(500, 500))
	early := slices.Collect(w.Until(Start.Add(200 * time.Second)))
	told, clone := transcript(early, id), w.Clone()
	var stepped []Frame
	for f, ok := clone.Step(); ok; f, ok = clone.Step() {
		stepped = append(stepped, f)
	}
	later := slices.Collect(w.Until(Start.Add(time.Hour)))
	if a, b := transcript(later, id), transcript(stepped, id); !slices.Equal(a, b) {
		t.Errorf("the world has %d frames and its clone %d, or they differ", len(a), len(b))
	}
	if !slices.Equal(told, transcript(early, id)) {
		t.Error("earlier frames have changed")
	}
	if n := simload.Sum(w.Traffic().Seconds(id, Start.Add(200*time.Second), w.Now())).Changes; n < 2 {
		t.Errorf("the autoscaler made only %d changes", n)
	}
}

// A steady load is not played. That must change nothing, also not how long the autoscaler waits afterwards.
func TestRestingChangesNothing(t *testing.T) {
	var results [2][]simload.Second
	for i := range results {
		rate := queueing.Curve{{Level: 300}, {Second: 600, Level: 40}, {Second: 1200, Level: 200}}
		w, id := loadedWorld(t, 4, 2, "max=20,cpu=0.5,shrink-after=2m", rate)
		w.Schedule(Start.Add(1000500*time.Millisecond), EventFunc(func(w *World) error {
			w.Fail(slices.Collect(w.Snapshot().Nodes())[0])
			return nil
		}))
		for at := range 150 * i { // nothing but a reason to wake up
			w.Schedule(Start.Add(time.Duration(at)*10*time.Second), EventFunc(func(w *World) error { w.Recover(); return nil }))
		}
		if frames := len(slices.Collect(w.Until(Start.Add(1500 * time.Second)))); i == 0 && (frames > 80 || !w.Settled()) {
			t.Errorf("%d frames; settled: %t", frames, w.Settled())
		}
		results[i] = w.Traffic().Seconds(id, Start, w.Now())
	}
	same := func(a, b simload.Second) bool {
		return a.End.Equal(b.End) && a.Replicas == b.Replicas && math.Abs(a.Answered-b.Answered) < 1e-3
	}
	if len(results[0]) != 1499 || !slices.EqualFunc(results[0], results[1], same) {
		t.Errorf("with rests: %+v\nwithout: %+v", simload.Sum(results[0]), simload.Sum(results[1]))
	}
}

func TestRequestsFailOnlyWithALostReplica(t *testing.T) {
	w, id := loadedWorld(t, 3, 6, "off", queueing.Constant(300))
	after := func(e EventFunc) float64 {
		began := w.Now()
		w.Schedule(began, e)
		for range w.Until(began.Add(time.Minute)) {
		}
		return simload.Sum(w.Traffic().Seconds(id, began, w.Now())).Failed
	}
	if failed := after(func(*World) error { return nil }); failed != 0 {
		t.Errorf("%g fail while the service starts", failed)
	}
	if failed := after(func(w *World) error {
		return w.Commit(cluster.UpdateOf(w.Snapshot().Service(id).Scaled(3, "", w.Now())))
	}); failed != 0 {
		t.Errorf("%g fail while it shrinks", failed)
	}
	// A third of the requests, until the node is down after 3 s.
	failed := after(func(w *World) error { w.Fail(slices.Collect(w.Snapshot().Nodes())[2]); return nil })
	if failed < 300 || failed > 305 {
		t.Errorf("%g fail with a node", failed)
	}
	after(func(w *World) error { return w.Commit(cluster.RemoveOf(w.Snapshot().Service(id))) })
	if loaded := w.Traffic().Services(); len(loaded) > 0 || !w.Settled() {
		t.Errorf("the load of a removed service stays: %v", loaded)
	}
}

func TestAWorldFromAFrameKeepsItsLoad(t *testing.T) {
	w, id := loadedWorld(t, 2, 2, "off", waves(100, 600))
	for range w.Until(Start.Add(50 * time.Second)) {
	}
	var ends []simload.Totals
	for _, w := range []*World{FromFrame(w.Frame(), Options{}), w} {
		for range w.Until(Start.Add(2 * time.Minute)) {
		}
		ends = append(ends, simload.Sum(w.Traffic().Seconds(id, Start, w.Now())))
	}
	if !reflect.DeepEqual(ends[0], ends[1]) || ends[0].Failed == 0 {
		t.Errorf("%+v", ends)
	}
}

// BenchmarkAnHourOfLoad has 100 nodes and a rate that changes in each second.
func BenchmarkAnHourOfLoad(b *testing.B) {
	for _, policy := range []string{"off", "min=50,max=200,cpu=0.5"} {
		b.Run(policy, func(b *testing.B) {
			for b.Loop() {
				w, _ := loadedWorld(b, 100, 200, policy, waves(3600, 10_000))
				for range w.Until(Start.Add(time.Hour)) {
				}
			}
		})
	}
}
