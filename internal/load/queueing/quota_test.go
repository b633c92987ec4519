package queueing

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// underQuota plays single requests on two cores as the kernel would, and returns their mean time in seconds.
func underQuota(seed uint64, requests int, limit, cost, rate float64) float64 {
	rng := rand.New(rand.NewPCG(seed, 1))
	var work []float64 // what is left of each request
	now, waited, arrival, refill, left := 0.0, 0.0, 0.0, 0.0, 0.0
	for came := 0; came < requests; {
		if len(work) == 0 && arrival > refill { // skip the idle periods
			refill += period * float64(int((arrival-refill)/period))
		}
		n, speed, step := float64(len(work)), 0.0, min(arrival, refill)-now
		if n > 0 && left > 1e-12 {
			speed = min(1, 2/n)
			step = min(step, work[0]/speed, left/(n*speed))
		}
		for i := range work {
			work[i] -= step * speed
		}
		now, waited, left = now+step, waited+n*step, left-n*speed*step
		work = slices.DeleteFunc(work, func(w float64) bool { return w < 1e-12 })
		if now >= refill-1e-12 {
			refill, left = refill+period, limit*period
		}
		if now >= arrival-1e-12 {
			work, came, arrival = append(work, cost), came+1, arrival+rng.ExpFloat64()/rate
		}
	}
	return waited / float64(requests)
}

// Over 30 seeds, the model's mean time is between 30% too short (10 ms requests that use 90% of 1.5 cores) and 25% too
// long (2 ms, 80% of 0.1 cores). The bound of 40% leaves room for the noise of one seed.
func TestALimitIsNearTheKernelsQuotaInTheLongRun(t *testing.T) {
	if os.Getenv("MINISWARM_TEST_ALL") != "1" {
		t.Skip("set MINISWARM_TEST_ALL=1 to run this test")
	}
	seed := testseed.First(t)
	for _, limit := range []float64{0.1, 0.5, 1, 1.5} {
		for _, cost := range []time.Duration{2 * time.Millisecond, 10 * time.Millisecond, 300 * time.Millisecond} {
			for _, busy := range []float64{0.1, 0.4, 0.6, 0.8, 0.9} {
				rate := busy * limit / cost.Seconds()
				s := service(rate, func(l *Load) { l.Cost, l.Timeout = cost, time.Hour }, 0)
				s.Replicas[0].Limit = limit
				got, want := steady([]float64{2}, s)[0].Mean, underQuota(seed, 500_000, limit, cost.Seconds(), rate)
				if got < 0.6*want || got > 1.4*want {
					t.Errorf("at %g of %g cores, a request of %s takes %.4f s, and %.4f s one by one", busy, limit, cost, got, want)
				}
			}
		}
	}
}
