package cluster

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

func TestMountsDaemonSocket(t *testing.T) {
	for _, c := range []struct {
		source, label string
		want          bool
	}{
		{"/var/run/docker.sock", "", true},
		{"/run/docker.sock", SocketCluster, true},
		{"//var/run/./docker.sock", "", true}, // Docker's manual has two slashes for shells on Windows
		{"/var/run/docker.sock", SocketEngine, false},
		{"/var/run/docker.sock", "Engine", false},
		{"/var/run/docker.sock", " Cluster", true},
		{"/var/run/docker.sock", "unknown", false},
		{"/run/miniswarm.sock", SocketEngine, true},
		{"/var/run/miniswarm.sock", "", true},
		{"/var/run", "", false},
		{"/run/user/1000/docker.sock", "", false},
		{"run/docker.sock", "", false},
	} {
		spec := &swarm.ContainerSpec{Labels: map[string]string{LabelSocket: c.label}}
		if got := MountsDaemonSocket(spec, mount.Mount{Type: mount.TypeBind, Source: c.source}); got != c.want {
			t.Errorf("%s with the label %q: %v", c.source, c.label, got)
		}
	}
}
