package engineclient

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/system"
)

// ErrUnavailable matches all errors that mean that the engine did not respond: it is down, starting or stopping. The
// call may or may not have had an effect. Repeat it when the engine is back.
var ErrUnavailable = errors.New("the Docker Engine does not answer")

// Engine is a container engine. Calls may be made concurrently and repeated. Errors match [ErrUnavailable],
// errdefs.ErrNotFound or errdefs.ErrConflict where one of them applies. Arguments are not kept or modified.
type Engine interface {
	// Info returns the properties of the engine and its machine.
	Info(ctx context.Context) (system.Info, error)
	// Alive reports whether the engine accepts new connections. An engine that shuts down stops accepting them
	// before it stops its containers.
	Alive(ctx context.Context) bool

	// Image returns the id of a local image, or ErrNotFound.
	Image(ctx context.Context, ref string) (id string, err error)
	// Pull pulls an image. auth is an X-Registry-Auth value or empty. responded is called as soon as the registry has
	// responded.
	Pull(ctx context.Context, ref, auth string, responded func()) error

	// Create creates a container and connects it to its networks. It returns ErrConflict if the name is in use.
	Create(ctx context.Context, c *Container) (id string, err error)
	// Start starts a created container. It does nothing if the container runs.
	Start(ctx context.Context, id string) error
	// Inspect returns the state and configuration of a container, by id or name.
	Inspect(ctx context.Context, id string) (container.InspectResponse, error)
	// Stop sends the container's stop signal, waits for grace, then kills the container. grace is rounded down to
	// seconds; nil means the container's own stop timeout. Stop returns when the container has stopped.
	Stop(ctx context.Context, id string, grace *time.Duration) error
	// Remove removes a container by force, with its anonymous volumes. It is no error if there is no such container.
	Remove(ctx context.Context, id string) error
	// List returns all containers with label=value, running or not.
	List(ctx context.Context, label, value string) ([]container.Summary, error)
	// Logs opens a container's log.
	Logs(ctx context.Context, id string, o container.LogsOptions) (io.ReadCloser, error)
	// Pass responds to a request with the engine's own response. It supports streams and hijacked connections.
	Pass(w http.ResponseWriter, r *http.Request)
	// ExecContainer returns the container of a command (exec instance).
	ExecContainer(ctx context.Context, execID string) (containerID string, err error)
	// Events calls each for every event of containers with label=value, from one goroutine, until ctx ends or the
	// stream breaks. It always returns an error. It calls opened when the stream is open: events after that are not
	// missed.
	Events(ctx context.Context, label, value string, opened func(), each func(events.Message)) error

	// Endpoints returns the network connections of all containers, running or not, including those that other
	// programs created.
	Endpoints(ctx context.Context) ([]Endpoint, error)
	// Departures works like Events for containers that are removed or disconnected from a network. each may also be
	// called for other events.
	Departures(ctx context.Context, opened, each func()) error
	// Disconnect disconnects a container from a network by force. It is no error if the container does not exist or
	// is not connected.
	Disconnect(ctx context.Context, network, containerID string) error

	// Networks returns the networks with label=value. If value is "", it returns those that have the label with any
	// value. If label is "" too, it returns all.
	Networks(ctx context.Context, label, value string) ([]network.Inspect, error)
	// CreateNetwork creates a network. It returns ErrConflict if the name is in use.
	CreateNetwork(ctx context.Context, name string, o network.CreateOptions) (id string, err error)
	// RemoveNetwork removes a network without containers. It is no error if there is no such network.
	RemoveNetwork(ctx context.Context, id string) error
}

// CallTimeout limits calls to the engine that must not be interrupted. If creating a container was interrupted, the
// container could appear after the controller has looked for it.
const CallTimeout = 2 * time.Minute
