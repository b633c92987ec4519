package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// attachmentTask is the [controller] of a task that attaches one container to a network. Such a task only reserves an
// IP address for a standalone container, as from "docker run --network". The controller creates the network in Docker
// Engine; the user creates and removes the container.
type attachmentTask struct {
	all  *attachedContainers
	task *cluster.Task
	// shares counts the further containers that were given the address, see [attachedContainers.share].
	shares atomic.Int64

	mu          sync.Mutex   // guards all fields below
	network     string       // the engine's name of the network, "" until it was made
	gateway     netip.Prefix // the node's own address on the network
	containerID string       // "" until the container was seen
	connected   bool         // Shutdown has failed, so that a container may still have the address
}

// endpoint returns the network that Prepare has made, and the id of the container, if it was seen.
func (t *attachmentTask) endpoint() (network string, gateway netip.Prefix, containerID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.network, t.gateway, t.containerID
}

// address returns the container's address on the network.
func (t *attachmentTask) address() netip.Addr {
	for _, n := range t.task.NetworksAttachments {
		if len(n.Addresses) > 0 {
			p, _ := netip.ParsePrefix(n.Addresses[0])
			return p.Addr()
		}
	}
	return netip.Addr{}
}

// address6 returns the container's IPv6 address, which may be invalid. Prepare must have succeeded.
func (t *attachmentTask) address6() netip.Addr {
	return t.all.networks.Address6(t.task.NetworksAttachments[0])
}

// IPv6 says whether the container has an IPv6 address.
func (t *attachmentTask) IPv6() protocol.IPv6 {
	if t.address6().IsValid() {
		return protocol.IPv6Networks
	}
	return ""
}

// Prepare makes the engine's network.
func (t *attachmentTask) Prepare(ctx context.Context) error {
	if len(t.task.NetworksAttachments) != 1 || !t.address().IsValid() {
		return fmt.Errorf("task %s, which connects a container to a network, has no network or no address; "+
			"please report this as a bug", t.task.ID)
	}
	n := t.task.NetworksAttachments[0].Network
	gateway, err := t.all.node.waitForAddress(ctx, n.ID)
	if err != nil {
		return err
	}
	name, err := t.all.networks.Make(ctx, docker.Bridge(n, gateway))
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.network, t.gateway = name, gateway
	return nil
}

// Start does nothing: a person starts the container.
func (t *attachmentTask) Start(context.Context) error { return nil }

// Wait returns when no container has the address: it was removed, disconnected from the network, or never created.
func (t *attachmentTask) Wait(ctx context.Context) error {
	wake, cancel := t.all.subscribe(t)
	defer cancel()
	for {
		shares := t.shares.Load()
		gone, err := t.containerGone(ctx)
		if err != nil && !errors.Is(err, engineclient.ErrUnavailable) && ctx.Err() == nil {
			t.all.log.Debug("cannot check attached container, retrying", "task", t.task.ID, "err", err,
				"effect", "the container keeps its address")
		}
		next := recheckEvery
		if grace := time.Until(t.all.started.Add(startupGrace)); gone && grace > 0 {
			gone, next = false, grace
		}
		if gone && t.all.release(t, shares) {
			return nil
		}
		if err != nil {
			next = maxRetry
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-wake:
		case <-time.After(next):
		}
	}
}

// containerGone reports whether no container has the address and none is being created.
func (t *attachmentTask) containerGone(ctx context.Context) (bool, error) {
	// This must be read before the engine is asked: a container that is finished in between is then in the response.
	creating := t.all.isCreating(t.task.ID)
	on, err := t.endpoints(ctx)
	if err != nil {
		return false, err
	}
	if len(on) == 0 {
		return !creating, nil
	}
	t.mu.Lock()
	known := slices.ContainsFunc(on, func(e engineclient.Endpoint) bool { return e.ContainerID == t.containerID })
	if !known {
		t.containerID = on[0].ContainerID
	}
	t.mu.Unlock()
	if !known {
		t.all.clients.Send()
	}
	return false, nil
}

// endpoints returns the containers that have the address on the network. At most one of them runs.
func (t *attachmentTask) endpoints(ctx context.Context) ([]engineclient.Endpoint, error) {
	if len(t.task.NetworksAttachments) == 0 {
		return nil, nil
	}
	on, err := t.all.on(ctx, t.task.NetworksAttachments[0].Network.ID)
	if err != nil {
		return nil, fmt.Errorf("task %s: %w", t.task.ID, err)
	}
	want := t.address().String()
	return slices.DeleteFunc(on, func(e engineclient.Endpoint) bool { return e.Address != want }), nil
}

// Shutdown disconnects the container from the network, because the address will be given to another container. The
// container keeps running.
func (t *attachmentTask) Shutdown(ctx context.Context) error {
	t.all.invalidate()
	on, err := t.endpoints(ctx)
	for _, e := range on {
		t.all.log.Info("disconnecting attached container",
			"task", t.task.ID, "container", e.ContainerID, "network", e.Network,
			"reason", "the managers released its address on this network, for example because this node was "+
				"down for 24 hours; the container keeps running",
			"todo", "if the container still needs the network, run 'docker network connect' again")
		err = errors.Join(err, t.all.engine.Disconnect(ctx, e.Network, e.ContainerID))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.connected = err != nil
	return err
}

// Remove repeats a Shutdown that has failed. After a successful one it does nothing: another container may have the
// address by now.
func (t *attachmentTask) Remove(ctx context.Context) error {
	t.mu.Lock()
	connected := t.connected
	t.mu.Unlock()
	if !connected {
		return nil
	}
	return t.Shutdown(ctx)
}

// ConfirmStop does nothing: an attachment has no process.
func (t *attachmentTask) ConfirmStop(context.Context) error { return nil }

// Discard does nothing: an attachment has no files.
func (t *attachmentTask) Discard() error { return nil }

// Status returns nothing: other nodes do not send connections to attached containers.
func (t *attachmentTask) Status() (swarm.ContainerStatus, swarm.PortStatus) {
	return swarm.ContainerStatus{}, swarm.PortStatus{}
}
