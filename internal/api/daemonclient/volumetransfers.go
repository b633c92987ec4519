package daemonclient

import (
	"context"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
)

// Transfer asks for moves or copies of volumes. name is that of the volume or node in the route.
func Transfer(
	ctx context.Context, cl client.APIClient, r api.Route, name string, req api.TransferRequest,
) (api.TransferPlans, error) {
	return call[api.TransferPlans](ctx, cl, r.Method(), r.Path(name), req, "request")
}
