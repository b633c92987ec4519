package deploy

import (
	"context"
	"errors"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/rollout/converge"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// failingInspect fails to inspect any network.
type failingInspect struct {
	client.APIClient
	err error
}

func (c failingInspect) NetworkInspect(context.Context, string, network.InspectOptions) (network.Inspect, error) {
	return network.Inspect{}, c.err
}

// onlyLocalNetwork is the environment on a node whose engine has a network that the cluster does not have.
type onlyLocalNetwork struct{ Env }

func (onlyLocalNetwork) Client() client.APIClient {
	return failingInspect{err: errors.New("it exists on this node only")}
}

func (onlyLocalNetwork) Waiter() converge.Waiter {
	return converge.Waiter{Client: failingInspect{err: errdefs.ErrNotFound}}
}

// The advice for a service's network, to create it by hand, is wrong for a network that the stack creates.
func TestLocalNetworkIsNotTheStacksNetwork(t *testing.T) {
	d := &deployment{env: onlyLocalNetwork{}, specs: &compose.Specs{Networks: []network.CreateRequest{
		{Name: "shop_default", CreateOptions: network.CreateOptions{Internal: true}},
	}}}
	if err := d.checkExistingNetworks(t.Context()); err != nil {
		t.Error(err)
	}
}
