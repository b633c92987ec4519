package dockercli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
)

// nodeWarningsTimeout keeps managers that do not answer from doubling the time until a command fails.
const nodeWarningsTimeout = 5 * time.Second

// nodeWarner prints which replicas a change of a node parts from their volumes. Docker's answers have no place for it.
type nodeWarner struct {
	client.APIClient
	out io.Writer
	// waits is set if the command fails with the same words.
	waits bool
}

func (w nodeWarner) NodeUpdate(ctx context.Context, id string, version swarm.Version, spec swarm.NodeSpec) error {
	update := func() error { return w.APIClient.NodeUpdate(ctx, id, version, spec) }
	if w.waits && spec.Availability == swarm.NodeAvailabilityDrain {
		return update()
	}
	return w.warn(ctx, api.PlannedNode{ID: id, Spec: &spec}, update)
}

func (w nodeWarner) NodeRemove(ctx context.Context, id string, opts swarm.NodeRemoveOptions) error {
	return w.warn(ctx, api.PlannedNode{ID: id}, func() error { return w.APIClient.NodeRemove(ctx, id, opts) })
}

// warn asks before the change, because the cluster forgets a removed node's volumes.
func (w nodeWarner) warn(ctx context.Context, node api.PlannedNode, change func() error) error {
	ctx, cancel := context.WithTimeout(ctx, nodeWarningsTimeout)
	defer cancel()
	warnings, _ := daemonclient.NodeWarnings(ctx, w.APIClient, node) // leaders of earlier releases do not answer
	if err := change(); err != nil {
		return err
	}
	for _, warning := range warnings {
		fmt.Fprintln(w.out, "Warning:", warning)
	}
	return nil
}
