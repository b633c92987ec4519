package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
)

// VolumeInspector is the part of the engine that describes volumes; [CopyEngine] implements it.
type VolumeInspector interface {
	InspectVolume(ctx context.Context, name string) (volume.Volume, error)
}

// checkOwnVolumes keeps a deploy key from reaching other data through a volume's name. The leader lists the task's
// volumes that a deploy key has deployed, its "own" volumes, in a label. Such a volume is refused if it already exists
// on this node with a driver, with options, or for another stack. The engine would mount it as it is, and its options
// may lead to the host's files or to a server.
func (l *launch) checkOwnVolumes(ctx context.Context) error {
	own := strings.Split(l.task.Labels[cluster.LabelOwnVolumes], ",")
	for _, m := range l.want.Host.Mounts {
		if m.Source == "" || !slices.Contains(own, m.Source) || l.rt.Volumes == nil {
			continue
		}
		if setsDriverOptions(m.VolumeOptions) { // only administrators deploy options
			continue
		}
		v, err := l.rt.Volumes.InspectVolume(ctx, m.Source)
		switch {
		case cerrdefs.IsNotFound(err):
		case err != nil:
			return fmt.Errorf("inspect volume %s: %w", m.Source, err)
		case !isPlainVolume(v), l.isOfOtherStack(v):
			return fmt.Errorf("volume %s on this node has a driver, options or another stack, and a restricted key "+
				"may not use it; give the stack's volume another name", m.Source)
		}
	}
	return nil
}

// isPlainVolume reports whether a volume is only a directory that the engine manages.
func isPlainVolume(v volume.Volume) bool { return v.Driver == "local" && len(v.Options) == 0 }

func (c *Controller) isOfOtherStack(v volume.Volume) bool {
	stack := v.Labels[cluster.LabelStack]
	return stack != "" && stack != c.task.ServiceAnnotations.Labels[cluster.LabelStack]
}
