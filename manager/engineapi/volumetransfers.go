package engineapi

import (
	"context"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/volume/volumetransfer"
	"github.com/miniswarm/miniswarm/simulate"
)

// CarrierSource is a [Control] that moves and copies volumes.
type CarrierSource interface {
	Carrier() *volumetransfer.Carrier
}

func carrierOf(c Control) (*volumetransfer.Carrier, error) {
	if leader, ok := c.(leaderControl); ok {
		c = leader.Control
	}
	if source, ok := c.(CarrierSource); ok {
		return source.Carrier(), nil
	}
	return nil, apierror.Unavailable("only the leader carries volumes: try again when there is one")
}

// addTransferRoutes adds the routes of package volumetransfer. Measuring a large volume takes longer than other requests may.
func addTransferRoutes(f *forwarder, handle func(api.Route, http.Handler)) {
	type body = api.TransferRequest
	for route, e := range map[api.Route]endpoint{
		api.MoveVolume: carrying(func(c *volumetransfer.Carrier, r *http.Request, req body) (any, error) {
			return c.Move(r.Context(), r.PathValue("name"), req)
		}),
		api.CopyVolume: carrying(func(c *volumetransfer.Carrier, r *http.Request, req body) (any, error) {
			return c.Copy(r.Context(), r.PathValue("name"), req)
		}),
		api.MoveNodeVolumes: carrying(func(c *volumetransfer.Carrier, r *http.Request, req body) (any, error) {
			return c.MoveAll(r.Context(), r.PathValue("id"), req.DryRun)
		}),
	} {
		handle(route, f.onLeaderWithoutLimit(e))
	}
	handle(api.CancelTransfer, f.onLeader(carrying(func(c *volumetransfer.Carrier, r *http.Request, _ body) (any, error) {
		return c.Cancel(r.Context(), r.PathValue("name"))
	})))
	handle(api.InspectTransfer, f.onLeader(carrying(func(c *volumetransfer.Carrier, r *http.Request, _ body) (any, error) {
		return c.Status(r.Context(), r.PathValue("id"))
	})))
}

// carrying returns an endpoint that answers with what ask returns.
func carrying(ask func(*volumetransfer.Carrier, *http.Request, api.TransferRequest) (any, error)) endpoint {
	return takesJSON(func(c Control, w http.ResponseWriter, r *http.Request, req api.TransferRequest) error {
		carrier, err := carrierOf(c)
		if err != nil {
			return err
		}
		answer, err := ask(carrier, r, req)
		if err != nil {
			return err
		}
		return reply(w, http.StatusOK, answer)
	})
}

// previewMoves moves the volumes off a node in a dry run.
func previewMoves(ctx context.Context, c Control, w *simulate.World, node string) error {
	carrier, err := carrierOf(c)
	if err != nil {
		return err
	}
	changes, err := carrier.PreviewAll(ctx, w.Snapshot(), node)
	if err != nil {
		return err
	}
	return w.Commit(changes...)
}
