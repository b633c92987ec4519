package docker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
)

// Controller controls the container of one task. The agent calls its steps one at a time: Prepare, Start, Wait,
// Shutdown and Remove (prepare.go, start.go, wait.go, stop.go). Status may be called at any time.
type Controller struct {
	// Drain is called before Wait stops an unhealthy container. It returns when the container gets no new connections.
	// It may be nil.
	Drain func(context.Context) error
	// IPv6Changed means "status changed": it is called during Wait when the cause in Readiness, ExposedPorts or IPv6
	// has changed. It keeps its name because that was released. It may be nil.
	IPv6Changed func()
	// ListensUnhealthy, if set, is called when the starting container has listened for a while without being healthy.
	ListensUnhealthy func()
	// Stopping, if set, is called during Shutdown with the kill that awaits a process which has not exited at once.
	Stopping func(Kill)
	// IsStarting, if set, reports whether the task has yet to become ready.
	IsStarting func() bool

	// Readiness has the leader's criteria for when the container is ready. Problem is called with the reason why it is
	// not. The reason is "" in the first seconds of the wait, and once a running container meets the criteria. Problem
	// may be nil.
	Readiness *Readiness
	Problem   func(text string)
	// MayPrepare returns an error while nothing may be created for the task. It may be nil.
	MayPrepare func() error
	// MayStart returns an error while the container must wait, as for another one to stop. It may be nil.
	MayStart func(context.Context) error
	// BeforeCreate may change the mounts of a container whose image is there. It may be nil.
	BeforeCreate func(context.Context, *engineclient.Container) error
	// BeforeStart is called with a container that is about to start, and SeenStarted once with one that has started,
	// perhaps before the agent did. Both may be nil.
	BeforeStart func(context.Context, container.InspectResponse) error
	SeenStarted func(container.InspectResponse)

	rt   *Runtime
	task *cluster.Task
	log  *slog.Logger
	// runningEpoch identifies the engine's event stream ([Watcher.Epoch]) during which the container was last seen
	// running or was started. Only steps use it.
	runningEpoch uint64
	// extraFiles are the files of the task that are neither secrets nor configs. Only steps use them.
	extraFiles []File
	unhealthy  bool // see wasUnhealthy; only steps use it
	process    mainProcess
	kill       *Kill // see Killed; only steps use it
	// createTimedOut means that the engine may still be working on a request for the container. Only steps use it.
	createTimedOut bool
	seenStarted    sync.Once
	hasListened    bool // see watchForServer

	mu      sync.Mutex
	status  swarm.ContainerStatus // guarded by mu
	started time.Time             // of the container; guarded by mu
	ports   swarm.PortStatus      // guarded by mu
	ipv6    protocol.IPv6         // guarded by mu
	exposed protocol.ExposedPorts // guarded by mu

	early       healthcheck.EarlyFailures // guarded by mu
	checkOrigin string                    // see inheritedCheck; guarded by mu
	wasHealthy  bool                      // see withoutHeldChecks; guarded by mu
	shownHealth string                    // see showHealth; guarded by mu

	hasExited        bool   // guarded by mu
	hasIPv6Addresses bool   // guarded by mu
	failedCheck      string // the output of the health check that made the container unhealthy; guarded by mu
	redirectErr      error  // guarded by mu
	pullErr          error  // why the container has the node's own image; guarded by mu
}

// NewController returns the controller of a task. An error means that this node can never run the task.
func NewController(rt *Runtime, t *cluster.Task) (*Controller, error) {
	if err := Validate(t); err != nil {
		return nil, err
	}
	if rt.Files == nil && len(secretFilesOf(t.Spec.ContainerSpec)) > 0 {
		return nil, errors.New("this node cannot provide secrets and configs: its agent has no directory for them; " +
			"this is a bug in miniswarm, please report it")
	}
	c := &Controller{rt: rt, task: t, log: rt.Logger.With("task", t.ID, "service", t.ServiceAnnotations.Name)}
	if s := t.Status.ContainerStatus; s != nil {
		c.status = *s
	}
	c.process = mainProcess{pid: c.status.PID, mayRun: !cluster.Before(t.Status.State, swarm.TaskStateStarting)}
	c.ports = t.Status.PortStatus
	c.Readiness = &Readiness{changed: pacing.NewSignal(), domainsChanged: pacing.NewSignal()}
	_, c.ipv6 = protocol.CutIPv6(t.Status.Message)
	c.exposed = protocol.ExposedPortsOf(t)
	return c, nil
}

// Status returns the last known state of the container, and its published host ports.
func (c *Controller) Status() (swarm.ContainerStatus, swarm.PortStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status, c.ports
}

// HasExited reports whether the container had exited when it was last inspected.
func (c *Controller) HasExited() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hasExited
}

// reportStatus has the agent send the task's status to the leader again. Check canReportStatus first.
func (c *Controller) reportStatus() { c.IPv6Changed() }

func (c *Controller) canReportStatus() bool { return c.IPv6Changed != nil }
