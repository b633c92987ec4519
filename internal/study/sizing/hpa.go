package sizing

import (
	"maps"
	"math"
	"slices"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file models Kubernetes' HorizontalPodAutoscaler, so that a simulation can compare miniswarm's autoscaler with
// it.

// The defaults of Kubernetes' HorizontalPodAutoscaler, in seconds, from its page "Horizontal Pod Autoscaling".
const (
	// hpaPeriod is the time between two decisions, and also the window of the metrics server's usual installation.
	hpaPeriod = 15
	// hpaDelay is the age of the metrics at a decision. The two loops do not wait for each other, so it is half a period
	// on average.
	hpaDelay         = 7
	hpaStabilization = 300
	hpaTolerance     = 0.1
	// In one period, a service grows by 100 % or by hpaPods, whichever is more.
	hpaPods = 4
)

// hpa is Kubernetes' formula for one service. The zero value is a new autoscaler.
type hpa struct {
	second int
	// window has the samples of each replica since the last scrape. metrics has the means of those that ran for the
	// whole window before it: Kubernetes sets the others aside.
	window  map[string][]usage.Point[usage.Replica]
	metrics []usage.Replica
	// recommended has the results of the formula within the time of stabilization.
	recommended []int
}

// next takes the samples of one second, by task, and returns the number of replicas.
func (h *hpa) next(p settings.ScalingPolicy, replicas int, samples map[string]usage.Replica) int {
	if h.second == 0 {
		h.window, h.recommended = map[string][]usage.Point[usage.Replica]{}, []int{replicas}
	}
	for id, use := range samples {
		h.window[id] = append(h.window[id], usage.Point[usage.Replica]{Use: use})
	}
	if h.second++; h.second%hpaPeriod == 0 {
		h.scrape()
	}
	if replicas == 0 || replicas != p.Clamp(replicas) {
		return min(replicas, 1) * p.Clamp(replicas) // a stopped service stays stopped
	}
	if h.second%hpaPeriod != hpaDelay || len(h.metrics) == 0 {
		return replicas
	}
	wanted := 0
	for _, m := range []struct {
		target float64
		of     func(usage.Replica) usage.Value
	}{
		{p.CPU, func(r usage.Replica) usage.Value { return r.CPU }},
		{p.Connections, usage.Replica.Clients},
		{p.Requests, func(r usage.Replica) usage.Value { return r.Requests }},
	} {
		if m.target > 0 {
			wanted = max(wanted, h.formula(replicas, m.target, m.of))
		}
	}
	h.recommended = append(h.recommended[max(0, len(h.recommended)+1-hpaStabilization/hpaPeriod):], wanted)
	if wanted > replicas {
		return p.Clamp(min(wanted, max(2*replicas, replicas+hpaPods)))
	}
	return p.Clamp(min(replicas, slices.Max(h.recommended)))
}

func (h *hpa) scrape() {
	h.metrics = nil
	for _, id := range slices.Sorted(maps.Keys(h.window)) {
		if len(h.window[id]) == hpaPeriod {
			h.metrics = append(h.metrics, usage.Mean(h.window[id]))
		}
	}
	clear(h.window)
}

// formula returns ceil(replicas * metric / target). A replica without metrics counts as idle if the service would
// grow, and as at its target if it would shrink.
func (h *hpa) formula(replicas int, target float64, of func(usage.Replica) usage.Value) int {
	measured, needed := h.metrics[:min(len(h.metrics), replicas)], 0.0
	for _, m := range measured {
		needed += of(m).Or(0) / target
	}
	grows := needed > float64(len(measured))
	if !grows {
		needed += float64(replicas - len(measured))
	}
	if ratio := needed / float64(replicas); math.Abs(ratio-1) <= hpaTolerance || grows != (ratio > 1) {
		return replicas
	}
	return int(math.Ceil(min(needed, math.MaxInt32) - 0.001)) // Kubernetes counts in thousandths
}
