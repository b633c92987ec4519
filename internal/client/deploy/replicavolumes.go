package deploy

import (
	"context"
	"fmt"
	"reflect"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/filekind"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// Replica volumes are a replica's anonymous volumes and writable uploaded files. A local change to such a file is not
// deployed once a task has written to it, and is reported as a withheld edit (withheld.go). What becomes of an image's
// changes is known only to the nodes, which warn when the service has converged.

// writtenData has the paths of a service's replica volumes that tasks have written to.
type writtenData struct {
	targets []string
	// isAssumed is set if the nodes could not be asked.
	isAssumed bool
}

// readWrittenData asks only about services whose data is at risk, because the nodes must search for it.
func (d *deployment) readWrittenData(ctx context.Context) {
	d.writtenData = make(map[string]writtenData)
	for _, spec := range d.specs.Services {
		old := d.deployed[spec.Name]
		isJob := spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil
		if old.Spec.TaskTemplate.ContainerSpec == nil || isJob || !settings.StayWithVolumes.Bool(spec.Labels) {
			continue
		}
		sameMounts := reflect.DeepEqual(old.Spec.TaskTemplate.ContainerSpec.Mounts, spec.TaskTemplate.ContainerSpec.Mounts)
		if sameMounts && replicadata.ReplacementRisk(old.Spec, spec) == "" {
			continue
		}
		targets, err := daemonclient.Read[[]string](ctx, d.env.Client(), api.AnonymousData, nil, old.ID)
		if err != nil {
			targets = replicadata.Targets(old.Spec)
		}
		d.writtenData[spec.Name] = writtenData{targets: targets, isAssumed: err != nil}
	}
}

// warnOfReplicaVolumes names the anonymous volumes and writable files whose data a deployment cannot simply pass on.
func (p *planner) warnOfReplicaVolumes() {
	for _, old := range p.plan.removed {
		if warning := replicadata.RemovalWarning(old.Spec.Name, p.tasks[old.ID]); warning != "" {
			p.warn("%s", warning)
		}
	}
	for _, spec := range p.specs.Services {
		old, isDeployed := p.deployed[spec.Name]
		if !isDeployed {
			continue
		}
		written, has := p.writtenData[spec.Name], "has"
		if written.isAssumed {
			has = "may have"
		}
		for _, target := range written.targets {
			keepsWrites := !written.isAssumed && !replicadata.IsConfigFile(target)
			was, is := replicadata.MountAt(old.Spec, target), replicadata.MountAt(spec, target)
			isWithheld := keepsWrites && replicadata.IsEditedFile(was, is)
			risk := replicadata.Risk(old.Spec, spec, target)
			text := fmt.Sprintf("%s %s data that tasks wrote, %s", target, has, risk)
			switch located := p.stack.VolumeError(p.key(spec.Name), target, text); {
			case isWithheld && filekind.IsAuthored(target):
				p.refuse(located)
			case risk != "":
				p.warn("%v", located)
			}
			if isWithheld {
				file := spec.Name + ":" + target // as 'service cp' names it
				p.plan.withheld = append(p.plan.withheld, cluster.WithheldEdit{Volume: file, Directory: file})
			}
		}
	}
}
