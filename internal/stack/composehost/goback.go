package composehost

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

// bridgeTimeout is shorter than the leader's wait.
const bridgeTimeout, bridgePoll = 10 * time.Second, 50 * time.Millisecond

// goBack lets Compose start again after a stack's removal. It names the replica volumes that it has returned.
func (h Host) goBack(ctx context.Context, req takeover.ReturnRequest) ([]string, error) {
	returned, err := h.Replicas.Return(ctx, req.Stack, req.Remaining, req.Moved)
	ctx, cancel := context.WithTimeout(ctx, bridgeTimeout)
	defer cancel()
	for err == nil && h.isBridgeInTheWay(ctx, req) && retry.Sleep(ctx, bridgePoll) {
	}
	return returned, err
}

// isBridgeInTheWay reports whether the agent has yet to remove a bridge whose name Compose needs. It ignores errors,
// because Compose reports such a bridge itself.
func (h Host) isBridgeInTheWay(ctx context.Context, req takeover.ReturnRequest) bool {
	var needed []string
	containers, _ := h.Engine.ContainersWith(ctx, labelOneOff)
	for _, c := range containers {
		needed = append(needed, networkNames(c)...)
	}
	bridges, _ := h.Engine.Networks(ctx, engineclient.LabelNetworkID, "")
	return slices.ContainsFunc(bridges, func(n network.Inspect) bool {
		// After "docker compose down", no container names the project's networks.
		isNeeded := slices.Contains(needed, n.Name) || strings.HasPrefix(n.Name, req.Stack+"_")
		return isNeeded && !slices.Contains(req.NetworkIDs, n.Labels[engineclient.LabelNetworkID])
	})
}
