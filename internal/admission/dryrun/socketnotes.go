package dryrun

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// socketNotes says what a service gets that begins to mount the daemon's socket. old is nil for a new service.
func socketNotes(spec swarm.ServiceSpec, old *swarm.ContainerSpec) []string {
	m, gets := daemonSocketMount(spec.TaskTemplate.ContainerSpec)
	if _, had := daemonSocketMount(old); !gets || had {
		return nil
	}
	return []string{fmt.Sprintf("%q gets miniswarm's socket: its node's Docker Engine, and on a manager control of "+
		"the whole cluster, even if the mount is read-only", m.Target)}
}

func daemonSocketMount(c *swarm.ContainerSpec) (m mount.Mount, found bool) {
	if c == nil {
		return m, false
	}
	i := slices.IndexFunc(c.Mounts, func(m mount.Mount) bool { return cluster.MountsDaemonSocket(c, m) })
	if i < 0 {
		return m, false
	}
	return c.Mounts[i], true
}
