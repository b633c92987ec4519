package sizing

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

func parse(t *testing.T, format string, args ...any) *scenario.Scenario {
	t.Helper()
	s, err := scenario.Parse("test", fmt.Appendf(nil, format, args...))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestKubernetesFormula(t *testing.T) {
	for name, c := range map[string]struct {
		replicas int
		// cores is the use of all replicas together in a second.
		cores func(second int) float64
		want  string
	}{
		"the page's example: twice the target doubles": {5, func(int) float64 { return 5 }, "22s:10"},
		"within the tolerance":                         {10, func(int) float64 { return 5.45 }, ""},
		"by 4 pods, then by 100 %, up to the maximum":  {1, func(int) float64 { return 500 }, "22s:5 37s:10 52s:20 67s:30"},
		"down after five minutes":                      {10, func(int) float64 { return 1 }, "307s:2"},
		"a short burst vanishes in the window": {4, func(second int) float64 {
			return map[bool]float64{true: 4, false: 2}[second == 20]
		}, ""},
		"a peak holds the count for five minutes": {2, func(second int) float64 {
			return map[bool]float64{true: 3, false: 0.5}[second <= 45]
		}, "22s:6 352s:1"},
	} {
		var h hpa
		var changes []string
		for second, n := 1, c.replicas; second < 600; second++ {
			samples := map[string]usage.Replica{}
			for i := range n {
				samples[fmt.Sprint(i)] = usage.Replica{CPU: usage.Known(c.cores(second) / float64(n))}
			}
			if next := h.next(settings.ScalingPolicy{Min: 1, Max: 30, CPU: 0.5}, n, samples); next != n {
				n, changes = next, append(changes, fmt.Sprintf("%ds:%d", second, next))
			}
		}
		if got := strings.Join(changes, " "); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestPoliciesMeetTheSameLoad(t *testing.T) {
	all, err := Compare(t.Context(), parse(t, `
nodes: 4
stack: {services: {web: {image: web, deploy: {labels: {miniswarm.autoscale: "min=2,max=16,cpu=0.5"}}}}}
load: {web: {rate: 50, cores: 1}}
events: [{at: 2m, load: {web: {rate: 500}}}, {at: 4m, load: {web: {rate: 50}}}]`))
	if err != nil || len(all) != 4 {
		t.Fatal(all, err)
	}
	for i, o := range all {
		fixed, arrived := strings.HasPrefix(o.Policy, "fixed"), o.Answered+o.Failed
		if o.Seconds != 839 || arrived < 95940 || arrived > 95951 || fixed != (i >= 2) || fixed != (o.Changes == 0) {
			t.Errorf("%+v", o)
		}
	}
	own, kubernetes, most := all[0], all[1], all[3]
	if most.OverloadedSeconds != 0 || most.ReplicaSeconds != 16*839 || own.OverloadedSeconds == 0 ||
		kubernetes.OverloadedSeconds < 22 {
		t.Errorf("%+v", all)
	}
}

func TestNeeds(t *testing.T) {
	for name, c := range map[string]struct{ nodes, deploy, load, want string }{
		"a small load":      {"3", "{}", "rate: 10", "1 on 3+0, 2 on 3+0"},
		"one thread":        {"3", "{}", "rate: 700, cores: 1", "10 on 3+0, 10 on 3+1"},
		"slow requests":     {"3", "{}", "rate: 10, cost: 1s, cores: 1", "15 on 3+1, 15 on 3+2"},
		"users":             {"3", "{}", "users: 700, think: 990ms, cores: 1", "10 on 3+0, 10 on 3+1"},
		"too few cores":     {"3", "{replicas: 30}", "rate: 2000", "8 on 3+5, 8 on 3+6"},
		"one manager":       {"1", "{}", "rate: 100", "1 on 1+0, 2 on 1+1"},
		"a global service":  {"3", "{mode: global}", "rate: 1000", "4 on 3+1, 5 on 3+2"},
		"memory that binds": {"3", "{resources: {reservations: {memory: 5G}}}", "rate: 300, cores: 1", "5 on 3+2, 5 on 3+3"},
		"a label": {
			"[{count: 4}, {labels: {disk: ssd}}]", "{placement: {constraints: [node.labels.disk==ssd]}}", "rate: 500",
			"2 on 5+1, 2 on 5+2",
		},
		"a nearly full subnet": {"3", "{}", "rate: 12000, cores: 1", "172 on 3+40, 172 on 3+41"},
		"far too much":         {"3", "{}", "rate: 900000", "search ends, search ends"},
		"one node only":        {"3", "{placement: {constraints: [node.hostname==node2]}}", "rate: 100", "1 on 3+0, cannot be scheduled"},
		"a full node":          {"3", "{placement: {constraints: [node.hostname==node2]}}", "rate: 900", "too little, too little"},
	} {
		r, err := parse(t, "nodes: %s\nstack: {services: {web: {image: web, deploy: %s}}}\nload: {web: {%s}}",
			c.nodes, c.deploy, c.load).Run(t.Context(), scenario.RunOptions{})
		if err != nil {
			t.Fatal(err)
		}
		need, err := Needs(t.Context(), r.Last, r.Loads[0].ServiceID)
		fits := func(s Size, want string) bool {
			return s.Obstacle == "" && want == fmt.Sprintf("%d on %d+%d", s.Replicas, s.Machines-s.Added, s.Added) ||
				strings.Contains(s.Obstacle, want)
		}
		if err != nil || !slices.EqualFunc([]Size{need.Whole, need.OneLost}, strings.Split(c.want, ", "), fits) {
			t.Errorf("%s: %+v, %v; want %s", name, need, err, c.want)
		}
	}
}

func TestOtherServicesKeepTheirCPUTime(t *testing.T) {
	s := parse(t, "nodes: 1\nstack: {services: {web: {image: web}, db: {image: db}}}")
	r, err := s.Run(t.Context(), scenario.RunOptions{})
	if err != nil {
		t.Fatal(err)
	}
	db := usage.ServiceStats{ID: r.Last.Snapshot.ServiceNamed("db").ID, Replica: usage.Replica{CPU: usage.Known(1.5)}}
	s = &scenario.Scenario{From: new(WithPresentUse(r.Last, []usage.ServiceStats{db}))}
	then := scenario.Event{Load: scenario.Loads{"web": {Rate: new(300.0)}}}
	if r, err = s.Run(t.Context(), scenario.RunOptions{Then: then}); err != nil {
		t.Fatal(err)
	}
	if len(r.Loads) != 1 || r.Loads[0].Last.CPU < 2.45 || r.Loads[0].Last.CPU > 2.5 {
		t.Errorf("%+v", r.Loads)
	}
}

func TestCostOf(t *testing.T) {
	// Ten quiet minutes in means, and then some seconds of traffic.
	series := func(seconds int, busy usage.Replica) (points []usage.Point[usage.Replica]) {
		at, quiet := time.Time{}, usage.Replica{CPU: usage.Known(0.05), NewConnections: usage.Known(2)}
		for i := range 60 + seconds {
			step, use := 10*time.Second, quiet
			if i >= 60 {
				step, use = time.Second, busy
			}
			at = at.Add(step)
			points = append(points, usage.Point[usage.Replica]{Time: at, Use: use})
		}
		return points
	}
	direct := usage.Replica{CPU: usage.Known(0.5), NewConnections: usage.Known(25)}
	proxied := direct
	proxied.Requests = usage.Known(100)
	for name, c := range map[string]struct {
		points []usage.Point[usage.Replica]
		want   Cost
	}{
		"requests":      {series(20, proxied), Cost{5 * time.Millisecond, 2000, false}},
		"connections":   {series(20, direct), Cost{20 * time.Millisecond, 500, true}},
		"too few":       {series(3, direct), Cost{}},
		"health checks": {series(0, direct), Cost{}},
		"no samples":    {},
	} {
		got, err := CostOf(c.points, 2)
		if errors.Is(err, ErrTooLittleTraffic) != (c.want == Cost{}) || err == nil && got != c.want {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

// In every case, the service can serve 20 requests per second, for 18 ms each.
func TestCostOfCountsOnlyServedRequests(t *testing.T) {
	k := usage.Known
	direct := func(arriving, open, unanswered float64) usage.Replica {
		return usage.Replica{
			CPU: k(0.36), NewConnections: k(arriving), OpenConnections: k(open), Unanswered: k(unanswered),
		}
	}
	proxied := func(requests, failed, millis float64) usage.Replica {
		return usage.Replica{CPU: k(0.36), Requests: k(requests), Errors: k(failed), RequestMillis: k(millis)}
	}
	lasting := func(u usage.Replica) []usage.Replica { return slices.Repeat([]usage.Replica{u}, 20) }
	ramp := []usage.Replica{direct(100, 100, 80), direct(100, 200, 170), direct(100, 300, 260), direct(0, 300, 260)}
	lagging := []usage.Replica{direct(300, 300, 0), direct(0, 300, 0)}
	late := []usage.Replica{direct(30, 10, 9), direct(0, 300, 260)}
	stale := direct(200, 2000, 20)
	stale.Pending = k(1900)
	for name, c := range map[string]struct {
		step     time.Duration
		samples  []usage.Replica
		measures bool
	}{
		"users arrive faster than they are served": {time.Second, ramp, false},
		"the count of unanswered ones lags":        {time.Second, lagging, false},
		"users arrive at the end of a mean":        {10 * time.Second, late, false},
		"clients give up after a second":           {time.Second, lasting(direct(200, 195, 190)), false},
		"clients have waited for long":             {time.Second, lasting(stale), false},
		"unanswered ones are not counted":          {time.Second, lasting(direct(200, 6000, -1)), false},
		"requests to a domain fail":                {time.Second, lasting(proxied(200, 180, 5)), false},
		"clients of a domain give up":              {time.Second, lasting(proxied(200, 0, 1000)), false},
		"a short queue":                            {time.Second, lasting(direct(20, 4, 4)), true},
		"an unused pool":                           {time.Second, lasting(direct(20, 500, 0)), true},
		"a lighter load before the overload":       {time.Second, append(lasting(direct(20, 1, 0)), ramp...), true},
		"the same with a domain": {
			time.Second, append(lasting(proxied(20, 0, 30)), lasting(proxied(200, 180, 5))...), true},
	} {
		points := []usage.Point[usage.Replica]{{}}
		for i, use := range c.samples {
			points = append(points, usage.Point[usage.Replica]{Time: points[i].Time.Add(c.step), Use: use})
		}
		got, err := CostOf(points, 2)
		if errors.Is(err, ErrNotServed) == c.measures || c.measures && got.Each != 18*time.Millisecond {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
