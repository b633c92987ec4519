package dockercli

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// replicasKeepingData returns how many replicas of a service pass their anonymous volumes and writable files on
// to their next tasks.
func replicasKeepingData(spec *swarm.ServiceSpec) int {
	if spec.Mode.Replicated == nil || spec.Labels[stacklabel.Key] == "" || !settings.StayWithVolumes.Bool(spec.Labels) {
		return 0
	}
	return settings.Replicas(spec)
}

// scaleLosses names the data that an update deletes with the replicas that it removes, as nodes older than 0.8 do. It
// must precede the update, and sends a request only if the service is scaled down.
func (r *recordingClient) scaleLosses(ctx context.Context, id string, next *swarm.ServiceSpec) []string {
	old, _ := r.lastRead(id)
	from, to := old.replicasKeepingData, settings.Replicas(next)
	if mode := next.Mode.Replicated; mode == nil || mode.Replicas == nil {
		to = 1 // the daemon's default
	}
	autoscalerDecides := settings.ScalingPolicyOf(next).On() && to > 0
	if to >= from || autoscalerDecides {
		return nil
	}
	scaling := fmt.Sprintf("Warning: scaling %s from %d to %d deletes", next.Name, from, to)
	onlyLosses := url.Values{"losses": {"1"}}
	switch paths, err := daemonclient.Read[[]string](ctx, r.APIClient, api.AnonymousData, onlyLosses, id); {
	case daemonclient.LacksRoute(err): // such a leader keeps no such data
	case err != nil:
		return []string{fmt.Sprintf("%s any anonymous volumes and writable files of the removed replicas; %v",
			scaling, err)}
	case len(paths) > 0:
		return []string{fmt.Sprintf("%s what the removed replicas wrote to %s, because anonymous volumes and writable "+
			"files belong to one replica; to keep such data, use a named volume", scaling, strings.Join(paths, ", "))}
	}
	return nil
}
