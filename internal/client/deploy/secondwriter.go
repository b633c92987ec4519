package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// checkSecondWriters refuses to start a renamed service on the data that it still writes under its old name.
func (p *planner) checkSecondWriters() {
	if p.Prune || p.Force {
		return
	}
	for _, old := range p.lacking() {
		for _, spec := range p.specs.Services {
			r := spec.Mode.Replicated
			isScaledToZero := r != nil && r.Replicas != nil && *r.Replicas == 0
			starts := !isScaledToZero && !mayRun(p.deployed[spec.Name])
			if !starts || !mayRun(old) || !isSameProgram(old.Spec, spec) {
				continue
			}
			if data := sharedData(old.Spec, spec); data != "" {
				p.refuse(advice.Add(fmt.Errorf("service %s would write to the same data in %s as %s, which has the same "+
					"image and command, and still runs although the files no longer have it", spec.Name, data, old.Spec.Name),
					"Two writers can corrupt a database. If you renamed the service, add --prune, which keeps that data. "+
						"To run both, add --force.\nA program that stores its data under its host name, as RabbitMQ does, "+
						"also needs 'hostname:' with the output of 'miniswarm service exec %s hostname'.", old.Spec.Name))
			}
		}
	}
}

// mayRun includes a replica that is starting, or waits for its node.
func mayRun(svc swarm.Service) bool {
	st := svc.ServiceStatus
	if st == nil {
		return false
	}
	isJob := svc.Spec.Mode.ReplicatedJob != nil || svc.Spec.Mode.GlobalJob != nil
	willStart := st.DesiredTasks > 0 && !isJob
	return st.RunningTasks > 0 || willStart
}

// isSameProgram ignores tags. Images that are built under their service's name change that name with the service.
func isSameProgram(a, b swarm.ServiceSpec) bool {
	x, y := a.TaskTemplate.ContainerSpec, b.TaskTemplate.ContainerSpec
	areNamedAfterServices := strings.EqualFold(imageName(x.Image), a.Name) && strings.EqualFold(imageName(y.Image), b.Name)
	isSameImage := imageName(x.Image) == imageName(y.Image) || areNamedAfterServices
	return isSameImage && slices.Equal(x.Command, y.Command) && slices.Equal(x.Args, y.Args)
}

// sharedData returns a path at which b can write to the same volume or host path as a, "" if there is none.
func sharedData(a, b swarm.ServiceSpec) string {
	for _, m := range b.TaskTemplate.ContainerSpec.Mounts {
		isSame := func(o mount.Mount) bool { return writableSource(o) == writableSource(m) }
		if writableSource(m) != "" && slices.ContainsFunc(a.TaskTemplate.ContainerSpec.Mounts, isSame) {
			return m.Target
		}
	}
	return ""
}

// writableSource identifies the data of a mount, or is "" if it has none that another service could write to.
func writableSource(m mount.Mount) string {
	isOwn := replicadata.IsReplicaVolume(m) || strings.Contains(m.Source, ".Service.")
	isOfSystem := m.Type == mount.TypeBind && hostdata.IsSystemFile(m.Source) && !hostdata.IsOnMedia(m.Source)
	switch {
	case m.ReadOnly, isOwn, isOfSystem, cluster.MountsDockerSocket(m):
		return ""
	case m.VolumeOptions != nil && m.VolumeOptions.Subpath != "":
		return m.Source + "/" + m.VolumeOptions.Subpath
	}
	return m.Source
}
