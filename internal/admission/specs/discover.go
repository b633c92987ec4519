package specs

import (
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// This file validates restricted access to the Docker socket in containers, which serves only service discovery.

// The directories that usually contain a socket with full privileges, and the names of such sockets.
var (
	socketDirs  = []string{"/", "/run", "/var", "/var/run"}
	socketNames = []string{"docker.sock", "miniswarm.sock", "containerd.sock"}
)

// validateDiscover refuses miniswarm.socket=discover beside a mount that bypasses the restricted socket.
func validateDiscover(c *swarm.ContainerSpec) error {
	if !cluster.OnlyDiscovers(c) {
		return nil
	}
	for _, m := range c.Mounts {
		source := m.Source
		if v := m.VolumeOptions; v != nil && v.DriverConfig != nil {
			source = v.DriverConfig.Options["device"] // the local driver binds it
		} else if m.Type != mount.TypeBind || cluster.MountsDaemonSocket(c, m) {
			continue
		}
		if p := path.Clean(source); slices.Contains(socketDirs, p) || slices.Contains(socketNames, path.Base(p)) {
			return httpapi.InvalidArgumentf("%s=discover cannot limit the mount of %s, which exposes a socket with "+
				"full access: bind /var/run/docker.sock instead, or remove the label", cluster.LabelSocket, source)
		}
	}
	return nil
}
