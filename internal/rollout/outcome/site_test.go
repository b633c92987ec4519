package outcome

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// probes returns probes at the leader's pace: the next one follows at once after a good one, and otherwise after a
// second. Each response takes latency.
func probes(baseline int, latency time.Duration, status func(n int) int) []Probe {
	all, now := make([]Probe, 200), began
	for n := range all {
		all[n] = Probe{Time: now, Status: status(n)}
		now = now.Add(latency)
		if IsDown(all[n].Status) || Worse(baseline, all[n].Status) {
			now = now.Add(time.Second)
		}
	}
	return all
}

func TestEvaluateSite(t *testing.T) {
	const isNew = -2
	times := func(n, status int, then ...int) []int { return append(slices.Repeat([]int{status}, n), then...) }
	for name, c := range map[string]struct {
		before           int
		gives            []int // the last one repeats
		latency, timeout time.Duration
		fails            bool
		second           int
	}{
		"a page stays":              {before: 200, gives: []int{200}},
		"a page becomes a redirect": {before: 200, gives: []int{302}},
		"a new login":               {before: 200, gives: []int{401}},
		"a rate limit":              {before: 200, gives: []int{429}},
		"a login goes":              {before: 401, gives: []int{404}, fails: true, second: 10},
		"another login":             {before: 401, gives: []int{403}},
		"no page before":            {before: 404, gives: []int{403}},
		"broken before":             {before: 500, gives: []int{500}},
		"silent before":             {before: NoResponse, gives: []int{502}},
		"a slow page":               {before: 200, gives: []int{200}, latency: 3 * time.Second, second: 6},

		"a page becomes an error":     {before: 200, gives: []int{500}, fails: true, second: 10},
		"a redirect becomes an error": {before: 302, gives: []int{500}, fails: true, second: 10},
		"a login becomes an error":    {before: 401, gives: []int{500}, fails: true, second: 10},
		"an API goes down":            {before: 404, gives: []int{500}, fails: true, second: 10},
		"a page has gone":             {before: 200, gives: []int{404}, fails: true, second: 10},
		"a page is forbidden":         {before: 200, gives: []int{403}, fails: true, second: 10},
		"one good response":           {before: 200, gives: []int{200, 500}, fails: true, second: 10},
		"a backend has not started":   {before: 200, gives: []int{502}, fails: true, second: 60},
		"a longer timeout":            {before: 200, gives: []int{503}, timeout: 2 * time.Minute, fails: true, second: 120},
		"a page hangs":                {before: 200, gives: []int{0}, latency: ProbeTimeout, fails: true, second: 32},
		"it hangs after a while":      {before: 200, gives: times(5, 200, 0), fails: true, second: 25},
		"an error in a slow start":    {before: 200, gives: times(30, 502, 500, 200), second: 31},

		"a response is lost":   {before: 200, gives: []int{0, 200}, second: 1},
		"two slow responses":   {before: 200, gives: []int{0, 0, 200}, timeout: time.Second, second: 2},
		"it starts slowly":     {before: 200, gives: times(3, 502, 200), second: 3},
		"errors for a moment":  {before: 200, gives: times(10, 500, 200), second: 10},
		"back at the last try": {before: 200, gives: times(60, 502, 200), second: 60},
		"one of three fails":   {before: 200, gives: slices.Repeat([]int{200, 200, 500}, 20), second: 10},

		"a slow first start":    {before: isNew, gives: []int{500, 500, 302}, second: 2},
		"broken from the start": {before: isNew, gives: []int{500}, second: 30},

		"no node can probe":             {before: 200, gives: []int{NotProbed}, second: 30},
		"nodes reconnect":               {before: 200, gives: []int{500, NotProbed, NotProbed, 500}, fails: true, second: 10},
		"broken when last probed":       {before: 200, gives: []int{500, NotProbed}, fails: true, second: 30},
		"a node fails in a slow start":  {before: 200, gives: times(40, 502, NotProbed, 200), second: 41},
		"a node fails after a recovery": {before: 200, gives: times(40, 502, 200, NotProbed, 200), second: 41},
	} {
		site := Site{Baseline: max(0, c.before), New: c.before == isNew, Timeout: cmp.Or(c.timeout, time.Minute)}
		all := probes(site.Baseline, c.latency, func(n int) int { return c.gives[min(n, len(c.gives)-1)] })
		for len(site.Probes) < len(all) && EvaluateSite(site).State == Progressing {
			site.Probes = all[:len(site.Probes)+1]
		}
		got, took := EvaluateSite(site), all[len(site.Probes)-1].Time.Sub(began)
		if got.State == Progressing || (got.State == Failed) != c.fails || took != seconds(c.second) {
			t.Errorf("%s: %+v after %s", name, got, took)
		}
		site.Probes = append(site.Probes, Probe{Time: began.Add(time.Hour), Status: 418})
		if later := EvaluateSite(site); later != got {
			t.Errorf("%s: a later probe changes %+v to %+v", name, got, later)
		}
	}
}

// Probes are samples, so the promise is a rate: at most one wrong result in 500.
func TestAFirstSiteMayHangUntilTheReadyTimeout(t *testing.T) {
	for hangs, want := range map[time.Duration]State{4 * time.Minute: Succeeded, time.Hour: Failed} {
		site, began := Site{New: true, Required: true, Timeout: 5 * time.Minute}, time.Unix(0, 0)
		for age := time.Duration(0); age < 6*time.Minute; age += ProbeTimeout {
			probe := Probe{Time: began.Add(age), Status: 200}
			if age < hangs {
				probe.Status = NoResponse
			}
			site.Probes = append(site.Probes, probe)
		}
		if got := EvaluateSite(site); got.State != want {
			t.Errorf("a hang of %s: %+v", hangs, got)
		}
	}
}

func TestASiteFailsIfMostRequestsDo(t *testing.T) {
	seed, runs := testseed.First(t), 5000
	if seed != 0 {
		runs = 200_000 // the worst rate is about 1 in 660, so a small sample often exceeds the limit by chance
	}
	for _, status := range []int{500, 502} {
		for share, want := range map[float64]State{0.8: Failed, 0.1: Succeeded} {
			random, wrong := rand.New(rand.NewPCG(seed+1, 2)), 0
			for range runs {
				all := probes(200, 0, func(int) int {
					if random.Float64() < share {
						return status
					}
					return 200
				})
				if EvaluateSite(Site{Baseline: 200, Timeout: time.Minute, Probes: all}).State != want {
					wrong++
				}
			}
			if wrong > runs/500 {
				t.Errorf("with the status %d for a share of %v, %d of %d sites have not %s", status, share, wrong, runs, want)
			}
		}
	}
}
