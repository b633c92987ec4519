package usage

import (
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

func worldWithDomain(t *testing.T, nodes int) *world {
	w := newWorld(t, nodes)
	web := *w.snap().Service("s")
	web.Spec.Labels = map[string]string{cluster.LabelDomain: "shop.test"}
	w.apply(cluster.UpdateOf(&web))
	return w
}

// serve lets seconds pass in which the proxies of nodes report. Their order is fixed: errors count only once the
// replica's own node has been heard.
func (w *world) serve(seconds int, reports map[string]ProxyReport) {
	for range seconds {
		for _, node := range slices.Sorted(maps.Keys(reports)) {
			w.AddRequests(w.snap(), w.now, node, reports[node])
		}
		w.pass(time.Second, 2, Node{}, Replica{})
	}
}

func requestsOf(r Replica) [5]Value {
	return [...]Value{r.Requests, r.Errors, r.RequestMillis, r.LongestMillis, r.OpenRequests}
}

func TestRequestsAreSummedOverTheProxies(t *testing.T) {
	const ms = time.Millisecond
	w, k := worldWithDomain(t, 2), Known
	check := func(what string, got Replica, want ...Value) {
		t.Helper()
		if requestsOf(got) != [5]Value(want) {
			t.Errorf("%s: got %v, want %v", what, requestsOf(got), want)
		}
	}
	first := ProxyReport{time.Second, []Counts{{TaskID: "t0", Requests: 30, Time: 300 * ms, Longest: 20 * ms, Open: 1}}}
	second := ProxyReport{2 * time.Second, []Counts{
		{TaskID: "t0", Requests: 20, Errors: 4, Time: 1000 * ms, Longest: 90 * ms, Open: 2},
		{ServiceID: "s", Requests: 20, Errors: 20, Time: 400 * ms, Longest: 30 * ms},
		{TaskID: "unknown", Requests: 7},
	}}
	for range 5 { // the second node reports half as often
		w.serve(1, map[string]ProxyReport{"n0": first, "n1": second, "stranger": first})
		w.serve(1, map[string]ProxyReport{"n0": first})
	}
	check("a replica", w.web().Replicas[0].Replica, k(40), k(2), k(20), k(90), k(3))
	check("one without requests", w.web().Replicas[1].Replica, k(0), k(0), Value{}, Value{}, k(0))
	check("the service", w.web().Replica, k(50), k(12), k(20), k(90), k(3))

	w.serve(10, map[string]ProxyReport{"n0": first})
	check("after a node has fallen silent", w.web().Replica, k(30), k(0), k(10), k(20), k(1))
	w.serve(10, nil)
	check("without reports", w.web().Replica, Value{}, Value{}, Value{}, Value{}, Value{})

	w.apply(cluster.RemoveOf(w.snap().Task("t0")))
	w.serve(1, nil)
	var requests, errors uint64
	for _, tally := range w.Tallies("s")[0] {
		requests, errors = requests+tally.Requests, errors+tally.Errors
	}
	if requests != 20*30+5*20 || errors != 5*4 {
		t.Errorf("the tallies of a removed task have %d errors of %d", errors, requests)
	}
}

func TestRequestsTakeMemoryOnlyWhereThereAreSome(t *testing.T) {
	w := newWorld(t, 2)
	w.pass(2*time.Minute, 2, Node{}, Replica{Unanswered: Known(1)})
	w.serve(3, map[string]ProxyReport{"n0": {Span: time.Second}})
	if s := w.tasks["t0"]; s.recent.width != measured || s.older.width != measured {
		t.Errorf("without a domain, %d and %d columns are stored", s.recent.width, s.older.width)
	}
	w.pass(2*time.Minute, 2, Node{}, Replica{Unanswered: Known(2), OpenRequests: Known(3)})
	points := w.Replica("t0", time.Time{})
	if first, last := points[0].Use, points[len(points)-1].Use; first != (Replica{Unanswered: Known(1)}) ||
		last != (Replica{Unanswered: Known(2), OpenRequests: Known(3)}) {
		t.Errorf("the series goes from %+v to %+v", first, last)
	}
}

func TestTheErrorsOfADeadNodeAreNotTallied(t *testing.T) {
	w := worldWithDomain(t, 2)
	fail := func() {
		w.now = w.now.Add(time.Second)
		w.AddRequests(w.snap(), w.now, "n1", ProxyReport{time.Second, []Counts{{TaskID: "t0", Requests: 9, Errors: 9}}})
	}
	check := func(when string, want uint64) {
		t.Helper()
		w.Add(w.snap(), w.now, "n0", Report{})
		var errors uint64
		for _, tally := range w.Tallies("s")[0] {
			errors += tally.Errors
		}
		if errors != want {
			t.Errorf("%s: %d errors, want %d", when, errors, want)
		}
	}
	check("at first", 0)
	fail()
	check("while the replica's node reports", 9)
	for range 10 {
		fail()
	}
	check("when it has returned", 9)
	fail()
	check("after that", 18)
	fail()
	if w.Advance(w.snap(), w.now.Add(time.Minute)); len(w.traffic.unconfirmed) > 0 {
		t.Errorf("stays: %v", w.traffic.unconfirmed)
	}
}

func TestTalliesAreBounded(t *testing.T) {
	w := worldWithDomain(t, 2)
	w.serve(2*maxTallies, map[string]ProxyReport{"n0": {time.Second, []Counts{{TaskID: "t0", Requests: 1}}}})
	if n := len(w.Tallies("s")[0]); n != maxTallies {
		t.Errorf("%d tallies", n)
	}
	if w.Advance(w.snap(), w.now.Add(2*Retention)); len(w.traffic.tallies)+len(w.traffic.latest)+w.traffic.held != 0 {
		t.Errorf("stays: %+v", w.traffic)
	}
}

func FuzzDecodeProxyReport(f *testing.F) {
	f.Add(ProxyReport{time.Second, []Counts{{TaskID: "t0", Requests: 3, Errors: 1, Time: time.Second}}}.Encode())
	f.Add([]byte(`{"Span":0,"Counts":[{"TaskID":"t0","Requests":1}]}`))
	f.Add([]byte(`{"Span":1000000000,"Counts":[{"TaskID":"t0","Errors":1}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := DecodeProxyReport(data)
		if err != nil {
			return
		}
		if again, err := DecodeProxyReport(r.Encode()); err != nil || len(r.Counts) > 0 && !reflect.DeepEqual(again, r) {
			t.Errorf("%+v became %+v, %v", r, again, err)
		}
		w := worldWithDomain(t, 2)
		w.serve(2, map[string]ProxyReport{"n0": r})
		if s := w.web(); !s.Requests.Known() || s.Errors.Or(0) > s.Requests.Or(0) {
			t.Errorf("%+v gives %v", r, requestsOf(s.Replica))
		}
	})
}
