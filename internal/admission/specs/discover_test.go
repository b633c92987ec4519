package specs

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestDiscoverIsRefusedWhereItLimitsNothing(t *testing.T) {
	snap := cluster.NewState()
	check := func(m mount.Mount, refused bool) {
		m.Target = "/m"
		for label, want := range map[string]bool{cluster.SocketDiscover: refused, cluster.SocketCluster: false} {
			spec := aSpec(swarm.ContainerSpec{Labels: map[string]string{cluster.LabelSocket: label}, Mounts: []mount.Mount{m}})
			if err := Validate(snap.Snapshot(), spec, nil); (err != nil) != want {
				t.Errorf("%s with %s: %v", m.Source, label, err)
			}
		}
	}
	for source, refused := range map[string]bool{
		"/": true, "/run/": true, "/var": true, "//var/./run": true, "/run/user/1000/docker.sock": true,
		"/var/../run/docker.sock": true, "/srv/miniswarm.sock": true,
		"/var/run/docker.sock": false, "/run/miniswarm.sock": false, "/var/log": false,
	} {
		check(mount.Mount{Type: mount.TypeBind, Source: source}, refused)
	}
	for device, refused := range map[string]bool{"/run": true, ":/export": false, "": false} {
		driver := &mount.Driver{Options: map[string]string{"device": device}}
		check(mount.Mount{Type: mount.TypeVolume, Source: "v", VolumeOptions: &mount.VolumeOptions{DriverConfig: driver}},
			refused)
	}
}
