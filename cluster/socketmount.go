package cluster

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// Values of [LabelSocket].
const (
	SocketCluster = "cluster"
	SocketEngine  = "engine"
)

// MountsDaemonSocket reports whether a mount of a container gets the socket of its node's daemon. In Docker Swarm the
// engine's socket serves the cluster, so tools ask for that one.
func MountsDaemonSocket(c *swarm.ContainerSpec, m mount.Mount) bool {
	label := strings.ToLower(strings.TrimSpace(c.Labels[LabelSocket])) // as for every setting that is a choice
	return isInRun(m, "miniswarm.sock") || isInRun(m, "docker.sock") && (label == "" || label == SocketCluster)
}

// isInRun reports whether the source of a bind mount is a file in /run or /var/run, which is a link to it.
func isInRun(m mount.Mount, name string) bool {
	if m.Type != mount.TypeBind || !strings.HasPrefix(m.Source, "/") {
		return false
	}
	parts := slices.DeleteFunc(strings.Split(m.Source, "/"), func(p string) bool { return p == "" || p == "." })
	return slices.Equal(parts, []string{"run", name}) || slices.Equal(parts, []string{"var", "run", name})
}
