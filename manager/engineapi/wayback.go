package engineapi

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// This file passes the way back to Docker Compose on to the nodes. See package takeover.

const (
	// composeStartTimeout includes a stop that is still going on, and the containers' health checks.
	composeStartTimeout = 5 * time.Minute
	// subnetTimeout is enough for a node's next periodic report of its routes.
	subnetTimeout, subnetPoll = 25 * time.Second, 20 * time.Millisecond
)

// restoreCompose does nothing for a deploy key, which must not make containers start that it could not deploy.
// Like returnVolumes, it skips unreachable nodes.
func restoreCompose(c Manager, w http.ResponseWriter, r *http.Request, req api.RestoreComposeRequest) error {
	snap, err := readForStack(c, r)
	if err != nil {
		return err
	}
	restored, limit := []api.RestoredProject{}, returnTimeout
	if restricted(r) {
		return reply(w, http.StatusOK, restored)
	}
	if len(req.Start) > 0 {
		limit = composeStartTimeout
	}
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	defer cancel()
	requestFor := func(node string) any {
		return takeover.RestoreRequest{
			ReturnRequest: returnRequest(snap, r.PathValue("id"), node), RestoreComposeRequest: req,
		}
	}
	for _, result := range askComposeHosts[api.RestoredProject](ctx, c, snap, takeover.PathRestore, requestFor) {
		for _, p := range result.items {
			p.NodeID, p.Node = result.node.ID, snap.NodeName(result.node.ID)
			restored = append(restored, p)
		}
	}
	return reply(w, http.StatusOK, restored)
}

// undoRestoreCompose is open to the stack's deploy keys, because it only repeats what an administrator's takeover did.
func undoRestoreCompose(c Manager, w http.ResponseWriter, r *http.Request, req api.TakeOverRequest) error {
	snap, err := readForStack(c, r)
	if err != nil {
		return err
	}
	req.Stack = r.PathValue("id")
	_, err = nodecall.Ask[any](r.Context(), c.Dial, req.NodeID, http.MethodPost, takeover.PathUndoRestore, req)
	if err != nil {
		return nodeFailure(snap, req.NodeID, err)
	}
	awaitFreeSubnets(r.Context(), c, req)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// awaitFreeSubnets waits until the node has reported the removal of the project's routes. The creation of the stack's
// networks reports any conflict that remains.
func awaitFreeSubnets(ctx context.Context, c Manager, req api.TakeOverRequest) {
	ctx, cancel := context.WithTimeout(ctx, subnetTimeout)
	defer cancel()
	isTaken := func(text string) bool {
		subnet, _ := netip.ParsePrefix(text) // an invalid one overlaps with nothing
		snap, err := c.Read(ctx)
		return err == nil && hostrange.Conflict(snap, subnet) != ""
	}
	for slices.ContainsFunc(req.Subnets, isTaken) && retry.Sleep(ctx, subnetPoll) {
	}
}
