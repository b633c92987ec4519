// Package fake is a container engine in memory for tests. Its containers have names, states, exit codes, health,
// networks and logs. It sends events, and the whole engine can go away and come back. It uses the time package, so
// tests can run it with testing/synctest.
//
// The [Program] of an image decides what its containers do.
package fake

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// Program is the behaviour of an image's containers.
type Program struct {
	// Exits is the time after which the container exits by itself, with ExitCode. 0: it runs until it is stopped.
	Exits    time.Duration
	ExitCode int
	// Term is the exit code after a stop signal. Deaf containers ignore the signal and must be killed.
	Term int
	Deaf bool
	// Health adds a health check that succeeds after this time. With Sick it fails.
	Health time.Duration
	Sick   bool
	// Healthcheck is the image's HEALTHCHECK. With ManualChecks, a container that has this check or its own is starting
	// until the test calls [Engine.RecordCheck].
	Healthcheck  *container.HealthConfig
	ManualChecks bool
	// CreateError and StartError make creating and starting fail.
	CreateError, StartError string
	// Exposes has the ports of the image's EXPOSE, as in "80/tcp 53/udp".
	Exposes string
	// Volume is the path of the image's VOLUME.
	Volume string
}

// Registry is the behaviour of a registry for one image.
type Registry struct {
	// Silent: the registry never responds.
	Silent bool
	// Takes is the duration of the pull after the registry has responded.
	Takes time.Duration
	// Err is the error with which the pull fails at once.
	Err string
}

// Engine is a container engine in memory. It is safe for concurrent use.
type Engine struct {
	mu         sync.Mutex
	down       bool                      // guarded by mu
	stopping   bool                      // guarded by mu; refuses new connections, but still responds
	gone       chan struct{}             // guarded by mu; closed when the engine goes down
	images     map[string]string         // guarded by mu; ref -> id
	programs   map[string]Program        // guarded by mu; by ref
	registry   map[string]Registry       // guarded by mu; by ref
	containers map[string]*instance      // guarded by mu; by id
	networks   map[string]*engineNetwork // guarded by mu; by id
	commands   map[string]*command       // guarded by mu; by id
	archives   map[string][]byte         // guarded by mu; by container id
	listeners  map[*listener]struct{}    // guarded by mu
	pulls      map[string]int            // guarded by mu
	hang       chan struct{}             // guarded by mu; calls wait for it to be closed, nil: they do not
	next       int                       // guarded by mu
	info       system.Info               // guarded by mu
}

type engineNetwork struct {
	network.Inspect
	members map[string]bool // container ids
}

// listener receives the events of containers with a label. With an empty label it receives the removals and
// disconnections of all containers.
type listener struct {
	label, value string
	c            chan events.Message
	gone         chan struct{}
}

var _ engineclient.Engine = (*Engine)(nil)

// New returns an engine without images, on a machine with two CPUs and 2 GiB of memory.
func New() *Engine {
	return &Engine{
		gone:       make(chan struct{}),
		images:     map[string]string{},
		programs:   map[string]Program{},
		registry:   map[string]Registry{},
		containers: map[string]*instance{},
		networks:   map[string]*engineNetwork{},
		commands:   map[string]*command{},
		archives:   map[string][]byte{},
		listeners:  map[*listener]struct{}{},
		pulls:      map[string]int{},
		info: system.Info{
			Name:          "vm1",
			NCPU:          2,
			MemTotal:      2 << 30,
			OSType:        "linux",
			Architecture:  "x86_64",
			ServerVersion: "20.10.24",
			MemoryLimit:   true,
			Labels:        []string{"disk=ssd"},
			Plugins: system.PluginsInfo{
				Volume:  []string{"local"},
				Network: []string{"bridge", "host"},
				Log:     []string{"json-file"},
			},
			GenericResources: []swarm.GenericResource{
				{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: "SSD", Value: 2}},
			},
		},
	}
}

// SetInfo changes the result of Info.
func (e *Engine) SetInfo(change func(*system.Info)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change(&e.info)
}

// SetImage adds an image to the node.
func (e *Engine) SetImage(ref string, p Program) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.images[ref] = "sha256:" + ref
	e.programs[ref] = p
}

// SetRegistry sets what happens when ref is pulled, and the behaviour of the image's containers. Other references do
// not exist.
func (e *Engine) SetRegistry(ref string, r Registry, p Program) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.registry[ref] = r
	e.programs[ref] = p
}

// Pulls returns how many pulls of ref were started.
func (e *Engine) Pulls(ref string) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.pulls[ref]
}

// Hang makes every call wait until release is called, like an engine whose disk hangs.
func (e *Engine) Hang() (release func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := make(chan struct{})
	e.hang = c
	return sync.OnceFunc(func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.hang = nil
		close(c)
	})
}

// Crash ends the engine and its containers, as when dockerd is killed in its own process namespace.
func (e *Engine) Crash() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.containers {
		if c.state.Running {
			e.endLocked(c, 255, false)
		}
	}
	e.goLocked()
}

// Shutdown ends the engine as 'systemctl stop' does. It refuses new connections first. Then it stops its containers,
// while event streams still work.
func (e *Engine) Shutdown() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stopping = true
	for _, c := range e.containers {
		if c.state.Running {
			e.endLocked(c, c.program.Term, true)
		}
	}
	e.goLocked()
}

// Vanish ends the engine and leaves its containers running (live restore).
func (e *Engine) Vanish() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.goLocked()
}

func (e *Engine) goLocked() {
	if !e.down {
		e.down = true
		close(e.gone)
	}
}

// Return starts the engine again, if it does not run.
func (e *Engine) Return() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.down {
		return
	}
	e.down, e.stopping, e.gone = false, false, make(chan struct{})
}

// enter begins a call: it locks mu, or returns an error. The caller unlocks mu.
func (e *Engine) enter(ctx context.Context) error {
	e.mu.Lock()
	for e.hang != nil {
		hang := e.hang
		e.mu.Unlock()
		select {
		case <-hang:
		case <-ctx.Done():
			return ctx.Err()
		}
		e.mu.Lock()
	}
	if e.down {
		e.mu.Unlock()
		return fmt.Errorf("%w: connection refused", engineclient.ErrUnavailable)
	}
	if err := ctx.Err(); err != nil {
		e.mu.Unlock()
		return err
	}
	return nil
}

// Info implements engineclient.Engine.
func (e *Engine) Info(ctx context.Context) (system.Info, error) {
	if err := e.enter(ctx); err != nil {
		return system.Info{}, err
	}
	defer e.mu.Unlock()
	return e.info, nil
}

// Alive implements engineclient.Engine.
func (e *Engine) Alive(context.Context) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.down && !e.stopping
}

// Image implements engineclient.Engine.
func (e *Engine) Image(ctx context.Context, ref string) (string, error) {
	if err := e.enter(ctx); err != nil {
		return "", err
	}
	defer e.mu.Unlock()
	id, ok := e.images[ref]
	if !ok {
		//lint:ignore ST1005 the engine's words
		return "", fmt.Errorf("No such image: %s: %w", ref, cerrdefs.ErrNotFound)
	}
	return id, nil
}

// Pull implements engineclient.Engine.
func (e *Engine) Pull(ctx context.Context, ref, _ string, responded func()) error {
	if err := e.enter(ctx); err != nil {
		return err
	}
	e.pulls[ref]++
	r, known := e.registry[ref]
	gone := e.gone
	e.mu.Unlock()
	switch {
	case !known:
		return fmt.Errorf("pull access denied for %s: %w", ref, cerrdefs.ErrNotFound)
	case r.Err != "":
		return errors.New(r.Err)
	}
	var done <-chan time.Time
	if !r.Silent {
		responded()
		done = time.After(r.Takes)
	}
	select {
	case <-done:
	case <-gone:
		return fmt.Errorf("pull %s: %w", ref, engineclient.ErrUnavailable)
	case <-ctx.Done():
		return ctx.Err()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.images[ref] = "sha256:" + ref
	return nil
}

// Events implements engineclient.Engine.
func (e *Engine) Events(ctx context.Context, label, value string, opened func(), each func(events.Message)) error {
	if err := e.enter(ctx); err != nil {
		return err
	}
	l := &listener{label: label, value: value, c: make(chan events.Message, 1024), gone: e.gone}
	e.listeners[l] = struct{}{}
	e.mu.Unlock()
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.listeners, l)
	}()
	opened()
	for {
		select {
		case m := <-l.c:
			each(m)
			continue
		default:
		}
		select {
		case m := <-l.c:
			each(m)
		case <-l.gone:
			return fmt.Errorf("event stream: %w", engineclient.ErrUnavailable)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (e *Engine) emitLocked(c *instance, action events.Action) {
	m := events.Message{
		Type:   events.ContainerEventType,
		Action: action,
		Actor:  events.Actor{ID: c.id, Attributes: c.want.Config.Labels},
	}
	for l := range e.listeners {
		if l.wants(c, action) {
			select {
			case l.c <- m:
			default: // a slow listener misses events, as with the real engine
			}
		}
	}
}

// wants reports whether the listener gets an event. One without a label follows the departures of all containers.
func (l *listener) wants(c *instance, action events.Action) bool {
	if l.label == "" {
		return action == events.ActionDestroy || action == events.ActionDisconnect
	}
	return action != events.ActionDisconnect && c.want.Config.Labels[l.label] == l.value
}

// Endpoints implements engineclient.Engine.
func (e *Engine) Endpoints(ctx context.Context) ([]engineclient.Endpoint, error) {
	if err := e.enter(ctx); err != nil {
		return nil, err
	}
	defer e.mu.Unlock()
	var out []engineclient.Endpoint
	for _, c := range e.containers {
		for _, n := range c.want.Networks {
			at := engineclient.Endpoint{ContainerID: c.id, Network: n.Network}
			if n.Endpoint.IPAMConfig != nil {
				at.Address = n.Endpoint.IPAMConfig.IPv4Address
			}
			out = append(out, at)
		}
	}
	return out, nil
}

// Departures implements engineclient.Engine.
func (e *Engine) Departures(ctx context.Context, opened, each func()) error {
	return e.Events(ctx, "", "", opened, func(events.Message) { each() })
}

// Disconnect implements engineclient.Engine.
func (e *Engine) Disconnect(ctx context.Context, network, containerID string) error {
	if err := e.enter(ctx); err != nil {
		return err
	}
	defer e.mu.Unlock()
	c, err := e.findLocked(containerID)
	if err != nil {
		return nil
	}
	c.want.Networks = slices.DeleteFunc(slices.Clone(c.want.Networks),
		func(n engineclient.Connection) bool { return n.Network == network })
	if n := e.networkLocked(network); n != nil {
		delete(n.members, c.id)
	}
	e.emitLocked(c, events.ActionDisconnect)
	return nil
}

// Networks implements engineclient.Engine.
func (e *Engine) Networks(ctx context.Context, label, value string) ([]network.Inspect, error) {
	if err := e.enter(ctx); err != nil {
		return nil, err
	}
	defer e.mu.Unlock()
	var out []network.Inspect
	for _, n := range e.networks {
		has, ok := n.Labels[label]
		if !ok && label != "" {
			continue
		}
		if value == "" || has == value {
			out = append(out, n.Inspect)
		}
	}
	return out, nil
}

// CreateNetwork implements engineclient.Engine.
func (e *Engine) CreateNetwork(ctx context.Context, name string, o network.CreateOptions) (string, error) {
	if err := e.enter(ctx); err != nil {
		return "", err
	}
	defer e.mu.Unlock()
	for _, n := range e.networks {
		if n.Name == name {
			return "", fmt.Errorf("network with name %s already exists: %w", name, cerrdefs.ErrConflict)
		}
	}
	n := &engineNetwork{members: map[string]bool{}, Inspect: network.Inspect{
		Name:     name,
		ID:       e.idLocked(),
		Driver:   o.Driver,
		Internal: o.Internal,
		Options:  o.Options,
		Labels:   o.Labels,
	}}
	if o.IPAM != nil {
		n.IPAM = *o.IPAM
	}
	e.networks[n.ID] = n
	return n.ID, nil
}

// RemoveNetwork implements engineclient.Engine.
func (e *Engine) RemoveNetwork(ctx context.Context, id string) error {
	if err := e.enter(ctx); err != nil {
		return err
	}
	defer e.mu.Unlock()
	n := e.networks[id]
	if n == nil {
		return nil
	}
	if len(n.members) > 0 {
		return fmt.Errorf("network %s has active endpoints: %w", n.Name, cerrdefs.ErrPermissionDenied)
	}
	delete(e.networks, id)
	return nil
}

func (e *Engine) networkLocked(name string) *engineNetwork {
	for _, n := range e.networks {
		if n.Name == name || n.ID == name {
			return n
		}
	}
	return nil
}

func (e *Engine) idLocked() string {
	e.next++
	return fmt.Sprintf("%064x", e.next)
}

// findLocked returns a container by id or name.
func (e *Engine) findLocked(ref string) (*instance, error) {
	if c := e.containers[ref]; c != nil {
		return c, nil
	}
	for _, c := range e.containers {
		if c.want.Name == ref {
			return c, nil
		}
	}
	//lint:ignore ST1005 the engine's words
	return nil, fmt.Errorf("No such container: %s: %w", ref, cerrdefs.ErrNotFound)
}

// List implements engineclient.Engine.
func (e *Engine) List(ctx context.Context, label, value string) ([]container.Summary, error) {
	if err := e.enter(ctx); err != nil {
		return nil, err
	}
	defer e.mu.Unlock()
	var out []container.Summary
	for _, c := range e.containers {
		if c.want.Config.Labels[label] == value {
			out = append(out, container.Summary{
				ID:     c.id,
				Names:  []string{"/" + c.want.Name},
				Labels: c.want.Config.Labels,
				Image:  c.want.Config.Image,
				State:  c.state.Status,
				Mounts: c.mounts(),
			})
		}
	}
	return out, nil
}
