package daemonclient

import (
	"context"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
)

// BindSources returns which nodes have some paths and volumes.
func BindSources(ctx context.Context, cl client.APIClient, req api.SourcesRequest) (api.SourcesAnswer, error) {
	return call[api.SourcesAnswer](ctx, cl, api.BindSources.Method(), api.BindSources.Path(), req, "")
}
