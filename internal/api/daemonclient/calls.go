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

// call sends a request and decodes the answer. If that fails, the error names the operation, unless it is empty.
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

// Read returns the answer to a route that takes no body. A is the type that the route's comment names.
func Read[A any](ctx context.Context, cl client.APIClient, r api.Route, query url.Values, ids ...string) (A, error) {
	return call[A](ctx, cl, r.Method(), r.URL(query, ids...), nil, "")
}

// Check returns why the cluster would refuse the objects of a stack.
func Check(ctx context.Context, cl client.APIClient, req api.CheckRequest) (api.CheckAnswer, error) {
	return call[api.CheckAnswer](ctx, cl, api.Check.Method(), api.Check.Path(), req, "")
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
func Rebalance(ctx context.Context, cl client.APIClient, services []string, dry bool) (api.RebalanceAnswer, error) {
	path := api.Rebalance.URL(url.Values{"service": services, "dry-run": {strconv.FormatBool(dry)}})
	return call[api.RebalanceAnswer](ctx, cl, api.Rebalance.Method(), path, nil, "rebalance")
}
