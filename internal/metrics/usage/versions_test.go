package usage

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestEachVersionHasItsOwnRequests(t *testing.T) {
	const ms = time.Millisecond
	w, k := newWorld(t, 3), Known
	if got := w.web().Versions; got != nil {
		t.Errorf("with one version: %+v", got)
	}
	web, canary := *w.snap().Service("s"), *w.snap().Task("t2")
	web.Spec.Labels = map[string]string{cluster.LabelDomain: "shop.test"}
	web.SpecVersion.Index, web.Spec.TaskTemplate.ForceUpdate = 7, 1
	canary.SpecVersion, canary.Spec = web.SpecVersion, web.Spec.TaskTemplate
	w.apply(cluster.UpdateOf(&web), cluster.UpdateOf(&canary))
	report := ProxyReport{time.Second, []Counts{
		{TaskID: "t0", Requests: 30, Time: 300 * ms, Longest: 20 * ms},
		{TaskID: "t1", Requests: 10, Time: 500 * ms, Longest: 70 * ms, Open: 1},
		{TaskID: "t2", Requests: 10, Errors: 4, Time: 1200 * ms, Longest: 200 * ms},
	}}
	for range 6 {
		w.AddRequests(w.snap(), w.now, "n0", report)
		w.pass(time.Second, 3, Node{}, Replica{})
	}
	type row struct {
		name     string
		running  int
		requests [5]Value
	}
	want := []row{
		{"v7 (new)", 1, [5]Value{k(10), k(4), k(120), k(200), k(0)}},
		{"v0 (old)", 2, [5]Value{k(40), k(0), k(20), k(70), k(1)}},
	}
	versions := w.web().Versions
	if len(versions) != len(want) {
		t.Fatalf("got %+v", versions)
	}
	for i, v := range versions {
		if got := (row{v.String(), v.Running, requestsOf(v.Replica)}); got != want[i] {
			t.Errorf("got %v, want %v", got, want[i])
		}
	}
}
