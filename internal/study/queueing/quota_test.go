package queueing

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// underQuota plays single requests on two cores as the kernel would, and returns their mean time in seconds.
func underQuota(limit, cost, rate float64) float64 {
	const requests = 5000
	rng := rand.New(rand.NewPCG(1, 1))
	var work []float64 // what is left of each request
	now, waited, arrival, refill, left := 0.0, 0.0, 0.0, 0.0, 0.0
	for came := 0; came < requests; {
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
	return waited / requests
}

func TestALimitIsTheKernelsQuota(t *testing.T) {
	for _, limit := range []float64{0.1, 0.5, 1, 1.5} {
		for _, cost := range []time.Duration{2 * time.Millisecond, 10 * time.Millisecond, 300 * time.Millisecond} {
			for _, busy := range []float64{0.1, 0.4, 0.6, 0.8, 0.9} {
				rate := busy * limit / cost.Seconds()
				s := service(rate, func(l *Load) { l.Cost, l.Timeout = cost, time.Hour }, 0)
				s.Replicas[0].Limit = limit
				got, want := steady([]float64{2}, s)[0].Mean, underQuota(limit, cost.Seconds(), rate)
				if got < want/1.5 || got > 1.15*want {
					t.Errorf("at %g of %g cores, a request of %s takes %.4f s, and %.4f s one by one", busy, limit, cost, got, want)
				}
			}
		}
	}
}
