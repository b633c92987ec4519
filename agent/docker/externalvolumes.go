package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// checkExternalVolumes rejects a task whose external volume is missing, which the engine would create as an empty
// local one.
func (l *launch) checkExternalVolumes(ctx context.Context) error {
	names := l.task.Labels[cluster.LabelExternalVolumes]
	if names == "" || l.rt.Volumes == nil {
		return nil
	}
	for name := range strings.SplitSeq(names, ",") {
		switch _, err := l.rt.Volumes.InspectVolume(ctx, name); {
		case cerrdefs.IsNotFound(err):
			return fmt.Errorf("the external volume %s does not exist on %s; restore it, or run 'docker volume create "+
				"%[1]s' there, with the driver and options that it needs", name, l.node.Description.Hostname)
		case err != nil:
			return fmt.Errorf("inspect volume %s: %w", name, err)
		}
	}
	return nil
}

// withoutNewExternalVolumes returns the container to create, which fails if an external volume has been removed since
// the check. The engine ignores driver options for a volume that exists, and creates none with an unknown option.
func (l *launch) withoutNewExternalVolumes() *engineclient.Container {
	names, want := strings.Split(l.task.Labels[cluster.LabelExternalVolumes], ","), *l.want
	want.Host.Mounts = slices.Clone(want.Host.Mounts)
	for i, m := range want.Host.Mounts {
		if m.Source != "" && m.VolumeOptions != nil && slices.Contains(names, m.Source) {
			o := *m.VolumeOptions
			o.DriverConfig = &mount.Driver{Options: map[string]string{"an-external-volume-must-exist": ""}}
			want.Host.Mounts[i].VolumeOptions = &o
		}
	}
	return &want
}
