package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/namespaces"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// A container that mounts /var/run/docker.sock normally gets the miniswarm daemon's socket instead, because that serves
// the cluster's API. With the label miniswarm.socket=discover it gets a restricted socket for service discovery. This
// file substitutes the mount, and renews it in running containers after the daemon has restarted.

// withDaemonSocket returns the mounts with the node's socket as the source of those that ask for the daemon's socket.
// On a node without one they stay as they are, unless that would give a container more than it has asked for.
func withDaemonSocket(mounts []mount.Mount, spec *swarm.ContainerSpec, n Node) ([]mount.Mount, error) {
	socket := n.Socket
	if cluster.OnlyDiscovers(spec) {
		if socket = n.DiscoverSocket; socket == "" {
			return nil, errors.New("miniswarm.socket=discover needs a Docker Engine on the daemon's machine; " +
				"start the daemon with a unix socket as --engine, or run the service on another node")
		}
	}
	mounts = slices.Clone(mounts)
	for i, m := range mounts {
		if socket != "" && cluster.MountsDaemonSocket(spec, m) {
			mounts[i].Source = socket
		}
	}
	return mounts, nil
}

// DaemonSocket is the socket of this machine's daemon, as containers have it. A bind mount holds a file, not its name:
// a container that outlives the daemon keeps the old socket, which nobody serves. It is safe for concurrent use.
type DaemonSocket struct {
	// Path is absolute.
	Path string
	// Discover is what containers with miniswarm.socket=discover get in its place. It may be nil.
	Discover *DaemonSocket

	mu sync.Mutex // held while the mounts of a container are read or changed
}

// Holders returns the containers that mount the socket, running or not, of tasks or not.
func (s *DaemonSocket) Holders(ctx context.Context, a *engineclient.Adapter) ([]container.InspectResponse, error) {
	list, err := a.AllContainers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	var holders []container.InspectResponse
	for _, c := range list {
		if !slices.ContainsFunc(c.Mounts, s.isSourceOf) {
			continue
		}
		have, err := a.Inspect(ctx, c.ID)
		if cerrdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("inspect container %.12s: %w", c.ID, err)
		}
		holders = append(holders, have)
	}
	return holders, nil
}

// isSourceOf reports whether a mount names the socket, under any of its paths.
func (s *DaemonSocket) isSourceOf(m container.MountPoint) bool {
	// Other sources are not looked at: one may be a network file system that hangs.
	mayBe := strings.HasSuffix(m.Source, ".sock") || filepath.Base(m.Source) == filepath.Base(s.Path)
	if m.Type != mount.TypeBind || !mayBe {
		return false
	}
	source, err := os.Stat(m.Source)
	socket, socketErr := os.Stat(s.Path)
	return err == nil && socketErr == nil && os.SameFile(source, socket)
}

// IsDead reports whether a running container has something else where it asked for the socket.
func (s *DaemonSocket) IsDead(c container.InspectResponse) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.deadMounts(c)) > 0
}

// Renew gives a running container the present socket in place of an old one, and reports whether it did. After an
// error the container has no socket until it is started again.
func (s *DaemonSocket) Renew(c container.InspectResponse) (renewed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dead := s.deadMounts(c)
	for _, m := range dead {
		err = errors.Join(err, namespaces.ReplaceSocket(c, s.Path, m))
	}
	return len(dead) > 0 && err == nil, err
}

func (s *DaemonSocket) deadMounts(c container.InspectResponse) (dead []container.MountPoint) {
	socket, err := os.Stat(s.Path)
	if err != nil || !c.State.Running || c.State.Restarting {
		return nil
	}
	for _, m := range c.Mounts {
		if !s.isSourceOf(m) {
			continue
		}
		has, err := namespaces.Stat(c, m.Destination)
		if err == nil && os.SameFile(has, socket) {
			continue
		}
		hasDeletedSocket := err == nil && namespaces.IsDeleted(has)
		if hasDeletedSocket || startedBefore(c, socket) {
			dead = append(dead, m)
		}
	}
	return dead
}

// startedBefore reports whether a container is older than a socket. Only its creation sets a socket's ModTime.
func startedBefore(c container.InspectResponse, socket fs.FileInfo) bool {
	started, err := time.Parse(time.RFC3339Nano, c.State.StartedAt)
	return err == nil && started.Before(socket.ModTime())
}

// keepDaemonSocket makes sure that a container which an earlier daemon has started reaches this one. If its mount
// cannot be renewed, the container is started again. It stays the same task, so it uses no restart attempt.
func (c *Controller) keepDaemonSocket(ctx context.Context) error {
	socket := c.rt.Socket
	if socket != nil && cluster.OnlyDiscovers(c.task.Spec.ContainerSpec) {
		socket = socket.Discover
	}
	if socket == nil || len(c.task.Spec.ContainerSpec.Mounts) == 0 {
		return nil
	}
	have, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	_, cause := socket.Renew(have)
	if cause == nil || c.task.JobIteration != nil { // a job would do its work twice
		return nil
	}
	if have, err = c.inspect(ctx); err != nil || !have.State.Running { // it may have exited by itself meanwhile
		return err
	}
	c.log.Warn("restarting container to renew socket", "err", cause,
		"todo", "nothing; with Linux 5.2 or newer and a daemon that runs as root, such containers keep running")
	if err := c.stop(ctx); err != nil {
		return err
	}
	if err := c.start(ctx, have.ID); err != nil {
		return err
	}
	return c.Start(ctx)
}
