package daemonclient

import (
	"context"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
)

// ForRelease returns a context whose requests change the cluster only while a release is the newest of its stack.
func ForRelease(ctx context.Context, id string) context.Context {
	return WithHeader(ctx, api.HeaderRelease, id)
}

// BeginRelease tells the cluster that a deployment is about to change a stack.
func BeginRelease(ctx context.Context, cl client.APIClient, stack string, req api.BeginRequest) (api.Release, error) {
	return call[api.Release](ctx, cl, api.BeginRelease.Method(), api.BeginRelease.Path(stack), req, "deployment")
}

// ReportRelease tells the cluster how far a deployment has come.
func ReportRelease(
	ctx context.Context, cl client.APIClient, stack, id string, report api.ReleaseReport,
) (api.Release, error) {
	path := api.ReportRelease.Path(stack, id)
	return call[api.Release](ctx, cl, api.ReportRelease.Method(), path, report, "deployment")
}

// RollBackStack brings back an earlier release of a stack.
func RollBackStack(
	ctx context.Context, cl client.APIClient, stack string, req api.RollbackRequest,
) (api.RollbackResponse, error) {
	return call[api.RollbackResponse](ctx, cl, api.RollBackStack.Method(), api.RollBackStack.Path(stack), req, "rollback")
}
