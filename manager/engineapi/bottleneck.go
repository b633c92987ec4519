package engineapi

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/load/bottleneck"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// diagnose returns the bottleneck of a service. It locks the metrics history only to copy the service's samples.
func diagnose(c Manager, snap *cluster.Snapshot, svc *cluster.Service) (usage.Verdict, error) {
	var in bottleneck.Input
	err := readUsage(c, func(h *usage.History) { in = bottleneck.Gather(h, snap, svc, time.Now()) })
	return bottleneck.Of(in), err
}

// autoscaleState returns what the autoscaler does with a service, "" if the service has none.
func autoscaleState(c Manager, svc *cluster.Service) string {
	if !settings.ScalingPolicyOf(&svc.Spec).On() {
		return ""
	}
	replicas := settings.Replicas(&svc.Spec)
	if d, ok := c.Autoscaling(svc.ID); ok && d.Replicas == replicas {
		return d.String()
	}
	reason := "the next decision comes within a second"
	if self, _, _ := c.Leader(); !self { // a stale read
		reason = "autoscaling decisions are only available from the leader"
	}
	return autoscale.Decision{Replicas: replicas, Reason: reason}.String()
}

// loadText returns the part of a service's explanation that says what limits it, and why it has its number of replicas.
func loadText(v usage.Verdict, state string, svc *cluster.Service) string {
	var b strings.Builder
	if v.Text != "" {
		fmt.Fprintf(&b, "\nLoad (%s): %s.\n", v, bottleneck.Sentence(v))
	}
	if state != "" {
		fmt.Fprintf(&b, "\nAutoscaling (%s) %s.\n", settings.ScalingPolicyOf(&svc.Spec), state)
		for _, change := range slices.Backward(svc.Scalings) {
			fmt.Fprintf(&b, "  %s  %s\n", change.Time.UTC().Format(time.RFC3339), change)
		}
	}
	return b.String()
}
