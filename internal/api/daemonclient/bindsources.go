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

// ImageVolumes returns the paths that images declare as a VOLUME, for those that the cluster or a node has.
func ImageVolumes(ctx context.Context, cl client.APIClient, images []string) (map[string][]string, error) {
	return call[map[string][]string](ctx, cl, api.ImageVolumes.Method(), api.ImageVolumes.Path(), images, "")
}
