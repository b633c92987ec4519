package daemonclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
)

// This file has the CLI's typed wrappers for miniswarm's own API routes. Package api documents their bodies.

// call sends a request and decodes the response. If that fails, the error names the operation, unless it is empty.
func call[A any](ctx context.Context, cl client.APIClient, method, path string, req any, op string) (a A, err error) {
	body, err := Do(ctx, cl, method, path, req)
	if err != nil {
		return a, err
	}
	if err = json.Unmarshal(body, &a); err != nil && op != "" {
		err = AdviseVersions(fmt.Errorf("cannot read the daemon's answer to the %s: %w", op, err))
	}
	return a, err
}

// Read returns the response to a route that takes no body. A is the type that the route's comment names.
func Read[A any](ctx context.Context, cl client.APIClient, r api.Route, query url.Values, ids ...string) (A, error) {
	return call[A](ctx, cl, r.Method(), r.URL(query, ids...), nil, "")
}

// Check returns why the cluster would refuse the objects of a stack.
func Check(ctx context.Context, cl client.APIClient, req api.CheckRequest) (api.CheckResponse, error) {
	return call[api.CheckResponse](ctx, cl, api.Check.Method(), api.Check.Path(), req, "")
}

// Plan says what a change of services would do.
func Plan(ctx context.Context, cl client.APIClient, req *dryrun.Request) (api.Summary, error) {
	// With the version, the daemon drops the same fields as from a real request.
	return call[api.Summary](ctx, cl, api.Plan.Method(), "/v"+cl.ClientVersion()+api.Plan.Path(), req, "dry run")
}

// PlanNodes says what a change of nodes would do.
func PlanNodes(ctx context.Context, cl client.APIClient, req api.NodesRequest) (api.Summary, error) {
	return call[api.Summary](ctx, cl, api.PlanNodes.Method(), api.PlanNodes.Path(), req, "dry run")
}

// Rebalance starts to spread the replicas of services, or of all if it names none.
func Rebalance(ctx context.Context, cl client.APIClient, services []string, dry bool) (api.RebalanceResponse, error) {
	path := api.Rebalance.URL(url.Values{"service": services, "dry-run": {strconv.FormatBool(dry)}})
	return call[api.RebalanceResponse](ctx, cl, api.Rebalance.Method(), path, nil, "rebalance")
}

// BindSources returns which nodes have some paths and volumes.
func BindSources(ctx context.Context, cl client.APIClient, req api.SourcesRequest) (api.SourcesResponse, error) {
	return call[api.SourcesResponse](ctx, cl, api.BindSources.Method(), api.BindSources.Path(), req, "")
}

// ImageVolumes returns the paths that images declare as a VOLUME, for those that the cluster or a node has.
func ImageVolumes(ctx context.Context, cl client.APIClient, images []string) (map[string][]string, error) {
	return call[map[string][]string](ctx, cl, api.ImageVolumes.Method(), api.ImageVolumes.Path(), images, "")
}

// SetContent gives a secret or config new content. kind is "secret" or "config".
func SetContent(
	ctx context.Context, cl client.APIClient, kind, name string, req api.ContentRequest,
) (api.ContentResponse, error) {
	route := api.SecretContent
	if kind == "config" {
		route = api.ConfigContent
	}
	return call[api.ContentResponse](ctx, cl, route.Method(), route.Path(name), req, "new content")
}

// DrainImages makes the nodes that would take over a node's replicas pull their images.
func DrainImages(ctx context.Context, cl client.APIClient, node api.PlannedNode) (api.DrainImagesResponse, error) {
	return call[api.DrainImagesResponse](ctx, cl, api.DrainImages.Method(), api.DrainImages.Path(), node, "")
}

// NodeWarnings says which replicas a change of a node parts from their volumes.
func NodeWarnings(ctx context.Context, cl client.APIClient, node api.PlannedNode) (api.NodeWarningsResponse, error) {
	return call[api.NodeWarningsResponse](ctx, cl, api.NodeWarnings.Method(), api.NodeWarnings.Path(), node, "")
}

// Notify sets the URL to which the cluster reports failures, or removes it if url is empty.
func Notify(ctx context.Context, cl client.APIClient, url string) (api.NotifyResponse, error) {
	return call[api.NotifyResponse](ctx, cl, api.Notify.Method(), api.Notify.Path(), api.NotifyRequest{URL: url}, "")
}

// BackupTurn acquires or extends the backup lock.
func BackupTurn(ctx context.Context, cl client.APIClient, run api.BackupRun) (api.BackupTurnResponse, error) {
	return call[api.BackupTurnResponse](ctx, cl, api.BackupTurn.Method(), api.BackupTurn.Path(), run, "request")
}

// Transfer asks for moves or copies of volumes. name is that of the volume or node in the route.
func Transfer(
	ctx context.Context, cl client.APIClient, r api.Route, name string, req api.TransferRequest,
) (api.TransferPlans, error) {
	return call[api.TransferPlans](ctx, cl, r.Method(), r.Path(name), req, "request")
}

// FindCompose returns what the nodes have of a stack's project under Docker Compose.
func FindCompose(ctx context.Context, cl client.APIClient, stack string, q api.ComposeQuery) (
	api.ComposeResponse, error,
) {
	return call[api.ComposeResponse](ctx, cl, api.FindCompose.Method(), api.FindCompose.URL(nil, stack), q, "")
}

// RestoreCompose restores the Docker Compose projects that a removed stack had taken over.
func RestoreCompose(ctx context.Context, cl client.APIClient, stack string, req api.RestoreComposeRequest) (
	[]api.RestoredProject, error,
) {
	return call[[]api.RestoredProject](ctx, cl, api.RestoreCompose.Method(), api.RestoreCompose.URL(nil, stack), req, "")
}
