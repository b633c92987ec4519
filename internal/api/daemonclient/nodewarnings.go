package daemonclient

import (
	"context"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
)

// NodeWarnings says which replicas a change of a node parts from their volumes.
func NodeWarnings(ctx context.Context, cl client.APIClient, node api.PlannedNode) ([]string, error) {
	answer, err := call[api.NodeWarningsAnswer](ctx, cl, api.NodeWarnings.Method(), api.NodeWarnings.Path(), node, "")
	return answer.Warnings, err
}
