package cluster

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// This file decides which server is behind the Docker socket in containers: the daemon or Docker Engine.

// Values of [LabelSocket].
const (
	SocketCluster  = "cluster"
	SocketEngine   = "engine"
	SocketDiscover = "discover"
)

// OnlyDiscovers reports whether a container gets the socket for discovery in place of the daemon's. c may be nil.
func OnlyDiscovers(c *swarm.ContainerSpec) bool { return c != nil && socketLabel(c) == SocketDiscover }

// socketLabel ignores case and spaces, like every setting that is a choice.
func socketLabel(c *swarm.ContainerSpec) string {
	return strings.ToLower(strings.TrimSpace(c.Labels[LabelSocket]))
}

// MountsDaemonSocket reports whether a mount of a container gets a socket of its node's daemon. In Docker Swarm the
// engine's socket serves the cluster, so tools mount docker.sock.
func MountsDaemonSocket(c *swarm.ContainerSpec, m mount.Mount) bool {
	served := slices.Contains([]string{"", SocketCluster, SocketDiscover}, socketLabel(c))
	return isInRun(m, "miniswarm.sock") || isInRun(m, "docker.sock") && served
}

// MountsDockerSocket reports whether a mount has the source /var/run/docker.sock, whichever server the container gets.
func MountsDockerSocket(m mount.Mount) bool { return isInRun(m, "docker.sock") }

// isInRun reports whether the source of a bind mount is a file in /run or /var/run, which is a link to it.
func isInRun(m mount.Mount, name string) bool {
	if m.Type != mount.TypeBind || !strings.HasPrefix(m.Source, "/") {
		return false
	}
	parts := slices.DeleteFunc(strings.Split(m.Source, "/"), func(p string) bool { return p == "" || p == "." })
	return slices.Equal(parts, []string{"run", name}) || slices.Equal(parts, []string{"var", "run", name})
}
