package docker

import (
	"context"
	"fmt"
	"strings"

	cerrdefs "github.com/containerd/errdefs"

	"github.com/miniswarm/miniswarm/cluster"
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
