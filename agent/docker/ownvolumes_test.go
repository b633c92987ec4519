package docker

import (
	"context"
	"testing"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

type volumesByName map[string]volume.Volume

func (all volumesByName) InspectVolume(_ context.Context, name string) (volume.Volume, error) {
	if v, ok := all[name]; ok {
		return v, nil
	}
	return volume.Volume{}, cerrdefs.ErrNotFound
}

func TestAKeysVolumeMustBePlain(t *testing.T) {
	bind := volume.Volume{Driver: "local", Options: map[string]string{"o": "bind", "device": "/"}}
	c := &Controller{task: &cluster.Task{}, rt: &Runtime{Volumes: volumesByName{
		"plain": {Driver: "local", Labels: map[string]string{cluster.LabelStack: "shop"}},
		"other": {Driver: "local", Labels: map[string]string{cluster.LabelStack: "prod"}},
		"bind":  bind, "unrecorded": bind, "plugin": {Driver: "nfs"},
	}}}
	c.task.Labels = map[string]string{cluster.LabelOwnVolumes: "new,plain,other,bind,plugin"}
	c.task.ServiceAnnotations.Labels = map[string]string{cluster.LabelStack: "shop"}
	for name, refused := range map[string]bool{
		"new": false, "plain": false, "unrecorded": false, "other": true, "bind": true, "plugin": true,
	} {
		l := &launch{Controller: c, want: &engineclient.Container{}}
		l.want.Host.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: name}}
		err := l.checkOwnVolumes(t.Context())
		if (err != nil) != refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestMissingExternalVolumeRejectsTheTask(t *testing.T) {
	c := &Controller{task: &cluster.Task{}, rt: &Runtime{Volumes: volumesByName{"db": {}, "nfs": {Driver: "nfs"}}}}
	for names, rejected := range map[string]bool{"": false, "db,nfs": false, "db,gone": true} {
		c.task.Labels = map[string]string{cluster.LabelExternalVolumes: names}
		if err := (&launch{Controller: c}).checkExternalVolumes(t.Context()); (err != nil) != rejected {
			t.Errorf("%q: %v", names, err)
		}
	}
}
