package docker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/agent/docker/internal/engineclient"
	"github.com/miniswarm/miniswarm/agent/docker/internal/healthcheck"
	"github.com/miniswarm/miniswarm/agent/docker/internal/imagepull"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/wakeup"
)

// removedError is the name of a container that no longer exists.
type removedError string

// Error begins with the engine's words, which clients match on.
func (e removedError) Error() string {
	return "No such container: " + string(e) + "; it was removed on its node, for example by 'docker rm'"
}

// Runtime has what the controllers of one node share.
type Runtime struct {
	Engine   Engine
	Watcher  *Watcher
	Images   *Images
	Networks *Networks
	// Presence and Processes let tasks end while the engine is gone. If one is nil, tasks wait for the engine.
	Presence  *Presence
	Processes Processes
	// EngineStarted is normally [Adapter.Started]. Nil: only the exit code tells whether a shutdown has ended a container.
	EngineStarted func(context.Context) (time.Time, error)
	// Node returns the node's present properties.
	Node func() Node
	// Attachment returns the node's own address in a network. It waits until the managers have allocated one.
	Attachment func(ctx context.Context, networkID string) (netip.Prefix, error)
	// Payloads returns secrets and configs. Files holds them for containers. If Files is nil, tasks that use any are
	// rejected.
	Payloads Payloads
	Files    *Files
	// Hosts holds the /etc/hosts of containers. It is on disk, because they may write to it. Nil: they get the engine's.
	Hosts *Files
	// ServiceNames returns the names and aliases of the services on a network. It may be nil.
	ServiceNames func(networkID string) []string
	// Held reports whether the node held connections to another service between two times, and whether that service is
	// on a network of the task. It may be nil.
	Held func(t *cluster.Task, from, to time.Time) (anywhere, onNetwork bool)
	// Project is nil if tasks with a project's files are rejected.
	Project ProjectMounts
	// Volumes is nil if the engine has no volumes, as in tests.
	Volumes VolumeInspector
	// Edits is nil if volumes keep the files that they were filled with.
	Edits ProjectEdits
	// Socket is the daemon's socket. It may be nil.
	Socket *DaemonSocket
	// Offline skips pulls of images that the node has (DOCKER_SERVICE_PREFER_OFFLINE_IMAGE).
	Offline bool
	// Slots limits how many containers are created or started at the same time: its capacity is the limit. An engine
	// that starts very many at once takes long for all of them. Nil: no limit.
	Slots chan struct{}
	// Listeners returns the ports on which a process listens, with the number of connections that it has not
	// accepted; normally the function [Listeners]. It is nil on a node without a data plane, where published ports
	// do not lead to containers.
	Listeners func(pid int) (map[uint16]int, error)
	// ListenAddresses is normally the function [ListenAddresses]. If it is nil, no wrong address is reported.
	ListenAddresses func(pid int) (map[uint16][]netip.Addr, error)
	// Dial connects to a port of a running container. It is needed with Listeners, to check readiness.
	Dial func(ctx context.Context, containerID string, pid int, port uint16) (net.Conn, error)
	// Announce is normally the function [Announce]. It may be nil.
	Announce func(containerID string, pid int, addrs []netip.Addr) error
	// Redirect is normally the function [Redirect]. It may be nil.
	Redirect func(containerID string, pid int, r nft.Redirect) error
	// ForgetClosed is called with the addresses of a drained container before it is stopped, see
	// ingress.Mesh.ForgetClosed. It may be nil.
	ForgetClosed func(ctx context.Context, addrs []netip.Addr) error
	Logger       *slog.Logger

	info cachedInfo
}

// slot waits until a container may be created or started. Call done afterwards.
func (rt *Runtime) slot(ctx context.Context) (done func(), err error) {
	if rt.Slots == nil {
		return func() {}, nil
	}
	select {
	case rt.Slots <- struct{}{}:
		return func() { <-rt.Slots }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Controller controls the container of one task. Its steps are called one at a time, Status at any time.
type Controller struct {
	// Drain is called before Wait stops an unhealthy container. It returns when the container gets no new connections.
	// It may be nil.
	Drain func(context.Context) error
	// IPv6Changed is called during Wait when IPv6, ExposedPorts or the cause in Readiness has changed. It may be nil.
	IPv6Changed func()
	// ListensUnhealthy, if set, is called when the starting container has listened for a while without being healthy.
	ListensUnhealthy func()
	// Readiness says when the container counts as working. Problem is called with what it lacks for that, and with ""
	// in the first seconds of such a wait, and when a container that counts as running lacks nothing any more. Problem
	// may be nil.
	Readiness *Readiness
	Problem   func(text string)
	// BeforeStart is called with a container that is about to start, and SeenStarted once with one that has started,
	// perhaps before the agent did. Both may be nil.
	BeforeStart func(context.Context, container.InspectResponse) error
	SeenStarted func(container.InspectResponse)

	rt   *Runtime
	task *cluster.Task
	log  *slog.Logger
	// runningEpoch is the watcher's epoch in which the container was last seen running or was started. Only steps
	// use it.
	runningEpoch uint64
	// extraFiles are the files of the task that are neither secrets nor configs. Only steps use them.
	extraFiles []File
	unhealthy  bool // see wasUnhealthy; only steps use it
	process    mainProcess
	// createTimedOut means that the engine may still be working on a request for the container. Only steps use it.
	createTimedOut bool
	seenStarted    sync.Once
	hasListened    bool // see watchForServer

	mu      sync.Mutex
	status  swarm.ContainerStatus // guarded by mu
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
	c.Readiness = &Readiness{changed: wakeup.New(), domainsChanged: wakeup.New()}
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

// Prepare makes the task's networks, pulls its image and creates its container. It continues with a container that
// exists already.
func (c *Controller) Prepare(ctx context.Context) error {
	names, gateways := map[string]string{}, map[string]netip.Addr{} // by network id
	node := c.rt.Node()
	if err := c.checkVolumesAreFree(ctx, node); err != nil {
		return err
	}
	for _, n := range networksOf(c.task.NetworksAttachments) {
		if bridges.IsLocal(n) {
			name, err := bridges.MakeLocal(ctx, c.rt.Networks, n)
			if err != nil {
				return err
			}
			names[n.ID] = name
			continue
		}
		var gateway netip.Prefix
		if node.FixedAddresses {
			var err error
			if gateway, err = c.rt.Attachment(ctx, n.ID); err != nil {
				return err
			}
		}
		name, err := c.rt.Networks.Make(ctx, Bridge(n, gateway))
		if err != nil {
			return err
		}
		names[n.ID], gateways[n.ID] = name, gateway.Addr()
	}
	if node.Names {
		node.Resolver = resolver(c.task.NetworksAttachments, gateways)
	}
	spec := c.task.Spec.ContainerSpec
	warning, err := imagepull.Ensure(ctx, c.rt.Images, c.task, c.rt.Offline)
	if err != nil {
		return err
	}
	c.setPullError(warning)
	if warning != nil {
		c.log.Warn("pull failed, using local image", "image", spec.Image, "err", warning,
			"todo", "if you need the registry's version, fix what made the pull fail, "+
				"then run 'miniswarm service update --force SERVICE' on a manager")
	}
	want, err := Translate(c.task, node, names)
	if err != nil {
		return err
	}
	c.askForIPv6(want, names)
	c.adaptDNS(want, node)
	if err := c.makeFiles(ctx); err != nil {
		return err
	}
	if err := c.checkOwnVolumes(ctx, want.Host.Mounts); err != nil {
		return err
	}
	if err := c.provideProjectMounts(ctx, want); err != nil {
		return err
	}
	c.forwardServiceNames(want, node, names)
	if err := c.createWithHosts(ctx, want, node); err != nil {
		return c.explainMissingFiles(err)
	}
	if err := c.prepareHosts(ctx); err != nil {
		return err
	}
	if err := c.checkDomainPorts(ctx); err != nil {
		return err
	}
	return c.Readiness.awaitLeader(ctx)
}

func (c *Controller) create(ctx context.Context, want *Container) error {
	done, err := c.rt.slot(ctx)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineclient.CallTimeout)
	defer cancel()
	id, err := c.rt.Engine.Create(ctx, want)
	if !cerrdefs.IsConflict(err) {
		c.createTimedOut = errors.Is(err, context.DeadlineExceeded)
		c.created(id)
		return err
	}
	// The name is in use. Normally an earlier attempt has created this task's container.
	have, inspectErr := c.rt.Engine.Inspect(ctx, want.Name)
	if c.createTimedOut && cerrdefs.IsNotFound(inspectErr) { // the engine reserves the name first
		return engineclient.WithText("the Docker Engine is still creating the container", context.DeadlineExceeded)
	}
	if inspectErr != nil || have.Config.Labels[LabelTaskID] != c.task.ID {
		return errors.Join(err, inspectErr)
	}
	if have.State.Status == container.StateCreated && !connected(have, want) {
		// An earlier attempt was interrupted before it had connected the last network.
		if err := c.rt.Engine.Remove(ctx, have.ID); err != nil {
			return err
		}
		id, err = c.rt.Engine.Create(ctx, want)
		c.created(id)
		return err
	}
	c.created(have.ID)
	return nil
}

func connected(have container.InspectResponse, want *Container) bool {
	for _, n := range want.Networks {
		if have.NetworkSettings == nil || have.NetworkSettings.Networks[n.Network] == nil {
			return false
		}
	}
	return true
}

func (c *Controller) created(id string) {
	if id == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.ContainerID = id
}

// Start starts the container. It returns when the container runs and, if it has a health check, is healthy. Without
// a health check it returns when the container listens on its ports in the routing mesh, or after a few seconds. In
// an update, it must also meet the baseline. A container that was started before is not started again. If
// it has ended with exit code 0 and nothing was expected of it, Start succeeds.
func (c *Controller) Start(ctx context.Context) error {
	defer c.watchForServer(ctx)()
	err := c.rt.Presence.during(ctx, c.startAndAwaitHealth)
	if errors.Is(err, ErrUnavailable) && c.rt.Presence.Gone() && c.endedUnseen() {
		return errEndedUnseen
	}
	return err
}

func (c *Controller) startAndAwaitHealth(ctx context.Context) error {
	sub := c.rt.Watcher.Subscribe(c.task.ID)
	defer sub.Close()
	err := c.startIfCreated(ctx)
	if !c.process.mayRun && (cerrdefs.IsNotFound(err) || errors.As(err, new(removedError))) {
		// A prepared task may wait for long. 'docker system prune' then takes its container, image or networks.
		if err = c.prepareAgain(ctx); err == nil {
			err = c.startIfCreated(ctx)
		}
	}
	if err != nil {
		return err
	}
	c.setShownHealth("") // the error of an earlier attempt has replaced it

	stopRedirect := func() {}
	defer func() { stopRedirect() }()
	setUpNetwork := sync.OnceFunc(func() {
		c.announce() // to become healthy, the container may need its peers
		stopRedirect = c.keepRedirect(ctx)
	})

	watchListener, stopWatching := c.watchUnhealthyListener(ctx)
	defer stopWatching()

	waited := false // for the container's listeners
	for {
		epoch := c.rt.Watcher.Epoch()
		have, err := c.inspect(ctx)
		if err != nil {
			return err
		}
		if !have.State.Running && !waited && c.mustMeetBaseline() {
			return endedUnready(c.exit(ctx, have), "")
		}
		if !have.State.Running {
			return c.exit(ctx, have)
		}
		c.runningEpoch = epoch
		setUpNetwork()
		switch healthcheck.Status(have) {
		case container.NoHealthcheck:
			if waited {
				if ended, err := c.awaitUnnoticedExit(ctx, sub, have); ended || err != nil {
					return err
				}
				c.checkIPv6()
				return nil
			}
			if err := c.awaitReadiness(ctx, sub, have); err != nil {
				return err
			}
			if st, _ := c.Status(); st.PID == 0 { // it has exited with 0 during that wait
				return nil
			}
			if err := c.waitForListeners(ctx, sub, have); err != nil {
				return err
			}
			c.noteIfNotListening()
			waited = true
			continue // the container may have ended in the meantime
		case container.Healthy:
			stopWatching()
			if c.mayBeInSetup(have) {
				if !retry.Sleep(ctx, setupPoll) {
					return context.Cause(ctx)
				}
				continue
			}
			c.forgetFailedCheck()
			if err := c.awaitReadiness(ctx, sub, have); err != nil {
				return err
			}
			c.checkIPv6()
			return nil
		}
		watchListener()
		if err := c.awaitFirstHealth(ctx, sub, have); err != nil {
			return err
		}
	}
}

func (c *Controller) startIfCreated(ctx context.Context) error {
	have, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	if c.process.mayRun = have.State.Status != container.StateCreated; c.process.mayRun {
		return nil
	}
	// The files exist, unless the machine was restarted since Prepare.
	if err := c.makeFiles(ctx); err != nil {
		return err
	}
	if err := c.fillHosts(ctx, have); err != nil {
		return err
	}
	if c.BeforeStart != nil {
		if err := c.BeforeStart(ctx, have); err != nil {
			return err
		}
	}
	if err := c.grantRootAccess(ctx, have); err != nil {
		return err
	}
	BringEdits(ctx, c.rt, c.task) // not in Prepare: the task before this one may write until it has stopped
	return c.start(ctx, have.ID)
}

// prepareAgain replaces a container that was never started.
func (c *Controller) prepareAgain(ctx context.Context) error {
	if st, _ := c.Status(); st.ContainerID != "" {
		if err := c.rt.Engine.Remove(ctx, st.ContainerID); err != nil {
			return err
		}
	}
	return c.Prepare(ctx)
}

func (c *Controller) start(ctx context.Context, id string) error {
	done, err := c.rt.slot(ctx)
	if err != nil {
		return err
	}
	defer done()
	c.runningEpoch = c.rt.Watcher.Epoch()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineclient.CallTimeout)
	defer cancel()
	err = c.rt.Engine.Start(ctx, id)
	c.process.mayRun = !cerrdefs.IsNotFound(err)
	if err != nil && !errors.Is(err, ErrUnavailable) {
		err = fmt.Errorf("starting container failed: %w", err)
	}
	return err
}

// Wait waits until the container has ended. It returns nil for exit code 0, and an [ExitError] otherwise. It stops a
// container that becomes unhealthy. While the engine is gone, it watches the container's process.
func (c *Controller) Wait(ctx context.Context) error {
	defer c.keepRedirect(ctx)()
	defer c.watchIPv6()()
	defer c.repeatAnnouncement(ctx)()
	defer c.watchPorts(ctx)()
	defer c.watchForServer(ctx)()
	err := c.rt.Presence.during(ctx, c.waitForExit)
	for errors.Is(err, ErrUnavailable) && c.rt.Presence.Gone() {
		if c.endedUnseen() {
			return errEndedUnseen
		}
		if !retry.Sleep(ctx, processPoll) {
			return context.Cause(ctx)
		}
	}
	return err
}

func (c *Controller) waitForExit(ctx context.Context) error {
	if err := c.keepDaemonSocket(ctx); err != nil {
		return err
	}
	sub := c.rt.Watcher.Subscribe(c.task.ID)
	defer sub.Close()
	for {
		epoch, reported := c.rt.Watcher.Epoch(), c.ExposedPorts()
		have, err := c.inspect(ctx)
		if err != nil {
			return err
		}
		if !have.State.Running {
			return c.exit(ctx, have)
		}
		c.runningEpoch = epoch
		if c.IPv6Changed != nil && !slices.Equal(reported, c.ExposedPorts()) { // an older agent has started the container
			c.IPv6Changed()
		}
		if healthcheck.Status(have) == container.Unhealthy && c.mustStayHealthy() || c.wasUnhealthy() {
			return c.drainAndStop(ctx)
		}
		if err := waitForHealth(ctx, sub, have); err != nil {
			return err
		}
	}
}

// Shutdown stops the container with the grace period of its spec. It first waits until the container has accepted
// all waiting connections. It does nothing if the container does not run or does not exist.
func (c *Controller) Shutdown(ctx context.Context) error {
	c.waitForAccepts(ctx)
	c.forgetClosed(ctx)
	err := c.rt.Presence.during(ctx, c.stop)
	if errors.Is(err, ErrUnavailable) && c.rt.Presence.Gone() {
		return c.stopWithoutEngine(ctx)
	}
	return err
}

func (c *Controller) stop(ctx context.Context) error {
	id, err := c.find(ctx)
	if id == "" || err != nil {
		return err
	}
	err = c.rt.Engine.Stop(ctx, id, c.task.Spec.ContainerSpec.StopGracePeriod)
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	if err == nil {
		// This records the exit code for the last status. The container may be gone, which is no error.
		_, _ = c.inspect(ctx)
	}
	return err
}

// Remove removes the container, running or not, with its anonymous volumes and its files.
func (c *Controller) Remove(ctx context.Context) error {
	id, err := c.find(ctx)
	if err == nil && id != "" {
		err = c.rt.Engine.Remove(ctx, id)
	}
	if err != nil {
		return err
	}
	if c.rt.Hosts != nil { // not in Discard: the engine needs the file to copy from a stopped container
		return errors.Join(c.rt.Hosts.Remove(c.task.ID), c.Discard())
	}
	return c.Discard()
}

// find returns the id of the task's container, or "" if there is none. If the id is not known, find looks for the
// name, and checks the label: another program may have a container with that name.
func (c *Controller) find(ctx context.Context) (id string, err error) {
	if st, _ := c.Status(); st.ContainerID != "" {
		return st.ContainerID, nil
	}
	have, err := c.rt.Engine.Inspect(ctx, c.task.FullName())
	switch {
	case cerrdefs.IsNotFound(err):
		return "", nil
	case err != nil: // have is empty, and have.ID would panic
		return "", err
	case have.Config.Labels[LabelTaskID] != c.task.ID:
		return "", nil
	}
	return have.ID, nil
}

// inspect asks the engine for the container and records its state for Status.
func (c *Controller) inspect(ctx context.Context) (have container.InspectResponse, err error) {
	id, err := c.find(ctx)
	if err != nil {
		return have, err
	}
	if id != "" {
		have, err = c.rt.Engine.Inspect(ctx, id)
	}
	if id == "" || cerrdefs.IsNotFound(err) {
		return have, removedError(c.task.FullName())
	}
	if err != nil {
		return have, err
	}
	if have.State.Running {
		c.noteProcess(have)
	}
	if c.SeenStarted != nil && have.State.Status != container.StateCreated {
		c.seenStarted.Do(func() { c.SeenStarted(have) })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status = swarm.ContainerStatus{ContainerID: have.ID, PID: have.State.Pid, ExitCode: have.State.ExitCode}
	c.exposed, c.hasExited = exposedPorts(have), have.State.Status == container.StateExited
	have.State.Health = c.early.Observe(have)
	have.State.Health = c.withoutHeldChecks(have)
	if c.failedCheck == "" && healthcheck.Status(have) == container.Unhealthy {
		c.failedCheck = healthcheck.LastOutput(have.State.Health)
	}
	if have.State.Running {
		c.ports, c.hasIPv6Addresses = portStatus(c.task, have), hasIPv6Addresses(c.task, have)
	}
	return have, nil
}

// portStatus returns the host ports on which the engine published the task's ports.
func portStatus(t *cluster.Task, have container.InspectResponse) swarm.PortStatus {
	var out swarm.PortStatus
	if have.NetworkSettings == nil {
		return out
	}
	for _, p := range endpointPorts(t) {
		if p.PublishMode != swarm.PortConfigPublishModeHost {
			continue
		}
		seen := map[string]bool{} // engines list a port twice, for IPv4 and IPv6
		for _, b := range have.NetworkSettings.Ports[nat.Port(containerPort(p))] {
			n, err := strconv.ParseUint(b.HostPort, 10, 16)
			addr := cluster.HostAddress(p)
			if err != nil || seen[b.HostPort] || addr.IsValid() && addr.String() != b.HostIP {
				continue
			}
			seen[b.HostPort] = true
			out.Ports = append(out.Ports, swarm.PortConfig{Protocol: p.Protocol, TargetPort: p.TargetPort,
				PublishedPort: uint32(n), PublishMode: swarm.PortConfigPublishModeHost})
		}
	}
	return out
}

// networksOf returns the networks that the engine needs for a task, without predefined ones.
func networksOf(attachments []swarm.NetworkAttachment) []swarm.Network {
	byID := map[string]swarm.Network{}
	for _, a := range attachments {
		if _, ok := bridges.Predefined(a.Network); !ok {
			byID[a.Network.ID] = a.Network
		}
	}
	var out []swarm.Network
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		out = append(out, byID[id])
	}
	return out
}
