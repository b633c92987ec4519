package main

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// printHostWarnings prints the firewall rules and routes of a new node that are in the cluster's way. The node is a
// member in any case, so a check that fails is left to 'miniswarm doctor'.
func printHostWarnings(ctx context.Context, e *env, cl *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	findings, err := daemonclient.Read[[]doctor.Finding](ctx, cl, api.DoctorNetwork, nil)
	if err != nil {
		return
	}
	for _, f := range findings {
		if f.Level != doctor.Ok {
			fmt.Fprintf(e.stderr, "\nWarning: %s.\n%s\n", f.Says, f.Cure)
		}
	}
}
