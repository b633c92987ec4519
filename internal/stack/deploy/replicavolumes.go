package deploy

import (
	"context"
	"fmt"
	"reflect"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// Replica volumes are a replica's anonymous volumes and writable uploaded files. A local change to such a file is not
// deployed once a task has written to it, and is reported as a withheld edit (withheld.go). What becomes of an image's
// changes is known only to the nodes, which warn when the service has converged.

// warnOfReplicaVolumes names the anonymous volumes and writable files whose data a deployment cannot simply pass on.
func warnOfReplicaVolumes(ctx context.Context, d *deployment) {
	hasOldNode := !d.keepsReplicaData
	for _, spec := range d.specs.Services {
		old := d.deployed[spec.Name]
		isJob := spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil
		if old.Spec.TaskTemplate.ContainerSpec == nil || isJob || !settings.StayWithVolumes.Bool(spec.Labels) {
			continue
		}
		sameMounts := reflect.DeepEqual(old.Spec.TaskTemplate.ContainerSpec.Mounts, spec.TaskTemplate.ContainerSpec.Mounts)
		if sameMounts && replicadata.ReplacementRisk(old.Spec, spec, hasOldNode) == "" {
			continue // avoid a search on the nodes
		}
		written, err := daemonclient.Read[[]string](ctx, d.env.Client(), api.AnonymousData, nil, old.ID)
		has := "has"
		if err != nil {
			written, has = replicadata.Targets(old.Spec), "may have"
		}
		for _, target := range written {
			if risk := replicadata.Risk(old.Spec, spec, target, hasOldNode); risk != "" {
				text := fmt.Sprintf("%s %s data that tasks wrote, %s", target, has, risk)
				fmt.Fprintln(d.env.Err(), d.stack.VolumeError(d.key(spec.Name), target, text))
			}
			keepsWrites := err == nil && !hasOldNode && !replicadata.IsConfigFile(target)
			was, is := replicadata.MountAt(old.Spec, target), replicadata.MountAt(spec, target)
			if keepsWrites && replicadata.IsEditedFile(was, is) {
				file := spec.Name + ":" + target // as 'service cp' names it
				d.release.edits.withheld = append(d.release.edits.withheld,
					cluster.WithheldEdit{Volume: file, Directory: file})
			}
		}
	}
}
