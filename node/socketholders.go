package node

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// This file maintains the containers that mount the daemon's socket, such as Traefik or Portainer: it
// gives them the socket of a restarted daemon, starts those that a boot has left without one, and tells
// 'miniswarm doctor' which of them are cut off.

const (
	// holderRetryPause is the time between requests to an engine that does not respond.
	holderRetryPause = time.Second
)

// socketHolders are the containers of one engine that mount a socket.
type socketHolders struct {
	// Socket is nil if the engine's containers cannot mount it.
	Socket *docker.DaemonSocket
	// Engine is a DOCKER_HOST value.
	Engine string
}

func (h socketHolders) list(ctx context.Context) ([]container.InspectResponse, error) {
	if h.Socket == nil {
		return nil, nil
	}
	engine, err := engineclient.Open(h.Engine)
	if err != nil {
		return nil, err
	}
	defer engine.Close()
	return h.Socket.Holders(ctx, engine)
}

// Renew mounts the current socket in the containers that have a stale socket, and starts the containers that failed for
// lack of the socket. It waits for the engine until ctx ends.
func (h socketHolders) Renew(ctx context.Context, log *slog.Logger) {
	all, err := h.list(ctx)
	for errors.Is(err, engineclient.ErrUnavailable) {
		if !retry.Sleep(ctx, holderRetryPause) {
			return
		}
		all, err = h.list(ctx)
	}
	if err != nil && ctx.Err() == nil {
		log.Warn("cannot find containers with socket", "err", err, "todo", "run 'miniswarm doctor' on this node")
	}
	for _, c := range all {
		if failedToRestart(c) {
			h.start(ctx, c, log)
			continue
		}
		switch renewed, err := h.Socket.Renew(c); {
		case err != nil:
			log.Warn("cannot renew socket in container", "container", containerName(c), "err", err,
				"todo", "nothing for a replica of a service; restart any other container with 'docker restart'")
		case renewed:
			log.Info("renewed socket in container", "container", containerName(c))
		}
	}
	if h.Socket != nil && h.Socket.Discover != nil {
		socketHolders{h.Socket.Discover, h.Engine}.Renew(ctx, log)
	}
}

// failedToRestart reports whether a container should always run, has run before, and its last start has failed. After a
// boot without systemd, the engine tries it once, before the socket exists. A start that succeeds clears the error, so
// a container that a person has stopped has none.
func failedToRestart(c container.InspectResponse) bool {
	return c.State.Status == container.StateExited && c.State.Error != "" && c.HostConfig != nil &&
		(c.HostConfig.RestartPolicy.IsAlways() || c.HostConfig.RestartPolicy.IsUnlessStopped())
}

func (h socketHolders) start(ctx context.Context, c container.InspectResponse, log *slog.Logger) {
	engine, err := engineclient.Open(h.Engine)
	if err == nil {
		defer engine.Close()
		err = engine.Start(ctx, c.ID)
	}
	switch {
	case err == nil:
		log.Info("started container that needs socket", "container", containerName(c), "earlier", c.State.Error)
	case ctx.Err() == nil:
		log.Warn("cannot start container with socket", "container", containerName(c), "err", err,
			"todo", "remove the cause, then run 'docker restart'")
	}
}

// Check names the containers that should reach the daemon, and do not.
func (h socketHolders) Check(ctx context.Context) []problems.Finding {
	const check = "socket"
	all, _ := h.list(ctx) // another check reports an engine that does not respond
	var out []problems.Finding
	var served []string
	for _, c := range all {
		hint := "Run 'docker restart " + containerName(c) + "' on that node."
		if service := c.Config.Labels[engineclient.LabelServiceName]; service != "" {
			hint = "Run 'miniswarm service update --force " + service + "' on a manager."
		}
		switch {
		case h.Socket.IsDead(c):
			out = append(out, problems.Warn(check, hint, "container %s holds a stale socket in place of %s, "+
				"so it cannot reach the daemon", containerName(c), h.Socket.Path))
		case c.State.Running:
			served = append(served, containerName(c))
		case c.State.Error != "" && c.HostConfig != nil && !c.HostConfig.RestartPolicy.IsNone():
			out = append(out, problems.Warn(check, hint, "container %s mounts %s and did not start, "+
				"perhaps because the engine tried that before the daemon ran", containerName(c), h.Socket.Path))
		}
	}
	if len(served) > 0 {
		out = append(out, problems.Pass(check, "containers with the daemon's socket: %s", strings.Join(served, ", ")))
	}
	return out
}

func containerName(c container.InspectResponse) string { return strings.TrimPrefix(c.Name, "/") }
