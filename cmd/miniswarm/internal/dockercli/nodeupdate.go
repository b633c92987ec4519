package dockercli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file wraps Docker's commands that change nodes. It orders demotions, retries updates that conflict with a role
// change, and warns about replicas that a change separates from their volumes.

// nodeUpdateAttempts limits how often the update of a node is tried.
const nodeUpdateAttempts = 4

// demoteOwnLast changes "node demote" with several managers: the manager that serves the command is demoted last,
// because as a worker it cannot serve the remaining requests.
func demoteOwnLast(rc *recordingCLI, cmd *cobra.Command) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 {
			args = moveOwnLast(cmd.Context(), rc.recorder().APIClient, args)
		}
		return run(cmd, args)
	}
}

// moveOwnLast moves the name of the daemon's own node to the end. After an error it leaves the order, because the
// command itself will report the same error.
func moveOwnLast(ctx context.Context, cl client.APIClient, nodes []string) []string {
	info, err := cl.Info(ctx)
	if err != nil {
		return nodes
	}
	for i, name := range nodes {
		if n, _, err := cl.NodeInspectWithRaw(ctx, name); err == nil && n.ID == info.Swarm.NodeID {
			return append(slices.Delete(slices.Clone(nodes), i, i+1), name)
		}
	}
	return nodes
}

// NodeInspectWithRaw remembers the node's spec for NodeUpdate.
func (r *recordingClient) NodeInspectWithRaw(ctx context.Context, id string) (swarm.Node, []byte, error) {
	n, raw, err := r.APIClient.NodeInspectWithRaw(ctx, id)
	if err == nil {
		if r.nodeSpecs == nil {
			r.nodeSpecs = make(map[string]json.RawMessage)
		}
		r.nodeSpecs[n.ID] = encodeSpec(n.Spec)
	}
	return n, raw, err
}

// NodeUpdate retries two failures that are normal while several nodes change their roles: the node's version has
// changed because its role has, or the demoted leader did not respond. It does not retry if somebody else has changed
// the node's spec since the command read it.
func (r *recordingClient) NodeUpdate(ctx context.Context, id string, version swarm.Version, spec swarm.NodeSpec) error {
	err := r.APIClient.NodeUpdate(ctx, id, version, spec)
	for range nodeUpdateAttempts - 1 {
		if err == nil || !cerrdefs.IsUnavailable(err) && !advice.OutOfSequence(err) {
			return err
		}
		node, _, inspectErr := r.APIClient.NodeInspectWithRaw(ctx, id)
		switch current := encodeSpec(node.Spec); {
		case inspectErr != nil:
			return err
		case bytes.Equal(current, encodeSpec(spec)): // the lost response was a success
			return nil
		case !bytes.Equal(current, r.nodeSpecs[id]):
			return err
		}
		err = r.APIClient.NodeUpdate(ctx, id, node.Version, spec)
	}
	return err
}

// encodeSpec returns a spec in a form that can be compared.
func encodeSpec(spec swarm.NodeSpec) json.RawMessage {
	text, _ := json.Marshal(spec) // cannot fail: the fields are strings and a map of strings
	return text
}

// nodeWarningsTimeout keeps managers that do not respond from doubling the time until a command fails.
const nodeWarningsTimeout = 5 * time.Second

// nodeWarner prints which replicas a change of a node separates from their volumes. Docker's responses have no field
// for such warnings.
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
	response, _ := daemonclient.NodeWarnings(ctx, w.APIClient, node) // warnings never block a change
	if err := change(); err != nil {
		return err
	}
	for _, warning := range response.Warnings {
		fmt.Fprintln(w.out, "Warning:", warning)
	}
	for _, note := range response.Notes {
		fmt.Fprintln(w.out, note)
	}
	return nil
}
