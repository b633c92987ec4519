package engineapi

import (
	"context"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
)

// These endpoints start, cancel and inspect transfers: moves or copies of a volume to another node. The leader's
// Coordinator (package volumetransfer) carries them out.

var errNoTransfers = apierror.Unavailable("volume transfers require a leader: try again when there is one")

// addTransferRoutes adds the routes for moving a volume and copying it. Measuring a large volume can exceed the usual
// request timeout.
func addTransferRoutes(f *forwarder, handle func(api.Route, http.Handler)) {
	type body = api.TransferRequest
	type coordinator = volumetransfer.Coordinator
	for route, e := range map[api.Route]endpoint{
		api.MoveVolume: transferEndpoint(func(c *coordinator, r *http.Request, req body) (any, error) {
			return c.Move(r.Context(), r.PathValue("name"), req)
		}),
		api.CopyVolume: transferEndpoint(func(c *coordinator, r *http.Request, req body) (any, error) {
			return c.Copy(r.Context(), r.PathValue("name"), req)
		}),
		api.MoveNodeVolumes: transferEndpoint(func(c *coordinator, r *http.Request, req body) (any, error) {
			return c.MoveAll(r.Context(), r.PathValue("id"), req.DryRun)
		}),
	} {
		handle(route, f.onLeaderWithoutLimit(e))
	}
	handle(api.CancelTransfer, f.onLeader(transferEndpoint(func(c *coordinator, r *http.Request, _ body) (any, error) {
		return c.Cancel(r.Context(), r.PathValue("name"))
	})))
	handle(api.InspectTransfer, f.onLeader(transferEndpoint(func(c *coordinator, r *http.Request, _ body) (any, error) {
		return c.Status(r.Context(), r.PathValue("id"))
	})))
}

// transferEndpoint returns an endpoint that responds with what ask returns.
func transferEndpoint(ask func(*volumetransfer.Coordinator, *http.Request, api.TransferRequest) (any, error)) endpoint {
	return takesJSON(func(c Manager, w http.ResponseWriter, r *http.Request, req api.TransferRequest) error {
		if c.Transfers() == nil {
			return errNoTransfers
		}
		response, err := ask(c.Transfers(), r, req)
		if err != nil {
			return err
		}
		return reply(w, http.StatusOK, response)
	})
}

// previewMoves moves the volumes off a node in a dry run.
func previewMoves(ctx context.Context, c Manager, w *simulate.World, node string) error {
	if c.Transfers() == nil {
		return errNoTransfers
	}
	changes, err := c.Transfers().PreviewAll(ctx, w.Snapshot(), node)
	if err != nil {
		return err
	}
	return w.Commit(changes...)
}
