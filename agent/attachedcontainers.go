package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

const (
	// startupGrace is the time after the agent's start in which no attachment is removed. The engine may still be
	// creating a container that was requested before the agent's restart.
	startupGrace = 5 * time.Second
	// recheckEvery is the period after which attachments are checked without an event, in case the engine dropped one.
	recheckEvery = time.Minute
	// endpointsMaxAge is how long a response of the engine is used for other attachments too, if no event has arrived.
	// One event makes all attachments check their containers.
	endpointsMaxAge = time.Second
)

// attachedContainers watches the standalone containers that users have attached to networks of the cluster. Each
// attachment is a special task, see [attachmentTask]. The task reserves an IP address as long as the engine has a
// container with that address on the network, running or not. The engine is the source of truth, so changes that users
// make while the agent is stopped are noticed too.
type attachedContainers struct {
	engine   engineclient.Engine
	networks *docker.Networks
	node     *nodeState
	clients  pacing.Signal // sent when the container of an attachment becomes known
	log      *slog.Logger
	started  time.Time
	wake     pacing.Signal // an attachment waits for the removal of its container

	mu       sync.Mutex                        // guards all fields below
	creating map[string]int                    // containers that are being created, by task id
	waiting  map[*attachmentTask]pacing.Signal // attachments that wait for the removal of their containers
	changes  int                               // events after which the engine may have other containers

	asking   chan struct{} // capacity 1; full while the engine is asked, so that one response serves all who wait
	response *endpoints    // guarded by asking
}

// endpoints is a response of the engine: the containers on its networks.
type endpoints struct {
	changes int       // value of attachedContainers.changes when the engine was asked
	at      time.Time // when the engine was asked
	all     []engineclient.Endpoint
	names   map[string][]string // the engine's names of a network, by the cluster's network id
}

func newAttachedContainers(e engineclient.Engine, networks *docker.Networks, node *nodeState, clients pacing.Signal,
	log *slog.Logger,
) *attachedContainers {
	return &attachedContainers{
		engine:   e,
		networks: networks,
		node:     node,
		clients:  clients,
		log:      log,
		started:  time.Now(),
		wake:     pacing.NewSignal(),
		creating: map[string]int{},
		waiting:  map[*attachmentTask]pacing.Signal{},
		asking:   make(chan struct{}, 1),
	}
}

// on returns the containers on a network of the cluster.
func (c *attachedContainers) on(ctx context.Context, networkID string) ([]engineclient.Endpoint, error) {
	c.mu.Lock()
	changes := c.changes
	c.mu.Unlock()
	select {
	case c.asking <- struct{}{}:
		defer func() { <-c.asking }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if last := c.response; last == nil || last.changes < changes || time.Since(last.at) > endpointsMaxAge {
		next := &endpoints{changes: changes, at: time.Now(), names: map[string][]string{}}
		var err error
		if next.all, err = c.engine.Endpoints(ctx); err != nil {
			return nil, fmt.Errorf("list containers on networks: %w", err)
		}
		c.response = next
	}
	names, known := c.response.names[networkID]
	if !known {
		networks, err := c.engine.Networks(ctx, engineclient.LabelNetworkID, networkID)
		if err != nil {
			return nil, fmt.Errorf("look up network %s in Docker Engine: %w", networkID, err)
		}
		for _, n := range networks {
			names = append(names, n.Name)
		}
		c.response.names[networkID] = names
	}
	var on []engineclient.Endpoint
	for _, e := range c.response.all {
		if slices.Contains(names, e.Network) {
			on = append(on, e)
		}
	}
	return on, nil
}

// creationBegins records that the container of a task is being created: until [attachedContainers.creationEnded] the
// task does not end for lack of a container.
func (c *attachedContainers) creationBegins(taskID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.creating[taskID]++
}

// creationEnded records that the container of a task exists, or will not be created.
func (c *attachedContainers) creationEnded(taskID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.creating[taskID]--; c.creating[taskID] <= 0 {
		delete(c.creating, taskID)
	}
	c.checkAllLocked()
}

func (c *attachedContainers) isCreating(taskID string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.creating[taskID] > 0
}

// checkAll makes every attachment check whether its container still exists.
func (c *attachedContainers) checkAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkAllLocked()
}

func (c *attachedContainers) checkAllLocked() {
	c.changes++
	for _, wake := range c.waiting {
		wake.Send()
	}
}

// invalidate makes the next reader ask the engine again.
func (c *attachedContainers) invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes++
}

// subscribe returns a signal that is sent when a task must check its container. Call cancel at the end.
func (c *attachedContainers) subscribe(t *attachmentTask) (wake pacing.Signal, cancel func()) {
	wake = pacing.NewSignal()
	c.mu.Lock()
	c.waiting[t] = wake
	c.mu.Unlock()
	c.wake.Send()
	return wake, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.waiting, t)
	}
}

// run follows the engine's events while there are attachments, until ctx ends.
func (c *attachedContainers) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-c.wake:
		}
		for c.hasAttachments() {
			_ = c.engine.Departures(ctx, c.checkAll, c.checkAll)
			if !retry.Sleep(ctx, maxRetry) { // the engine does not respond
				return context.Cause(ctx)
			}
		}
	}
}

func (c *attachedContainers) hasAttachments() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.waiting) > 0
}

// tasksWithoutContainer returns the ids of the attachments whose containers no longer exist.
func (c *attachedContainers) tasksWithoutContainer(ctx context.Context) (ids []string) {
	c.invalidate() // the event of the last removal may not have arrived
	c.mu.Lock()
	all := slices.Collect(maps.Keys(c.waiting))
	c.mu.Unlock()
	for _, t := range all {
		if gone, err := t.containerGone(ctx); err == nil && gone {
			ids = append(ids, t.task.ID)
		}
	}
	return ids
}

// disconnectAll disconnects all containers from the networks of this node, which is leaving the cluster.
func (c *attachedContainers) disconnectAll(ctx context.Context, nodeID string) error {
	networks, err := c.engine.Networks(ctx, engineclient.LabelNetworkNode, nodeID)
	if err != nil {
		return fmt.Errorf("list Docker Engine's networks: %w", err)
	}
	all, err := c.engine.Endpoints(ctx)
	if err != nil {
		return fmt.Errorf("list containers on networks: %w", err)
	}
	for _, e := range all {
		if slices.ContainsFunc(networks, func(n network.Inspect) bool { return n.Name == e.Network }) {
			err = errors.Join(err, c.engine.Disconnect(ctx, e.Network, e.ContainerID))
		}
	}
	return err
}
