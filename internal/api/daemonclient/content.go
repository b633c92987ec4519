package daemonclient

import (
	"context"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
)

// SetContent gives a secret or config new content. kind is "secret" or "config".
func SetContent(
	ctx context.Context, cl client.APIClient, kind, name string, req api.ContentRequest,
) (api.ContentAnswer, error) {
	route := api.SecretContent
	if kind == "config" {
		route = api.ConfigContent
	}
	return call[api.ContentAnswer](ctx, cl, route.Method(), route.Path(name), req, "new content")
}
