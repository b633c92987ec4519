package stack

import (
	"context"
	"fmt"
	"path"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/implicitdata"
)

// warnOfImplicitData names the anonymous volumes and writable files whose data a deployment cannot simply pass on.
func warnOfImplicitData(ctx context.Context, d *deployment) {
	hasOldNode := !d.keepsImplicitData
	for _, spec := range d.specs.Services {
		old := d.deployed[spec.Name]
		isJob := spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil
		if old.Spec.TaskTemplate.ContainerSpec == nil || isJob || !settings.StayWithVolumes.Bool(spec.Labels) {
			continue
		}
		sameMounts := reflect.DeepEqual(old.Spec.TaskTemplate.ContainerSpec.Mounts, spec.TaskTemplate.ContainerSpec.Mounts)
		if sameMounts && replacementRisk(old.Spec, spec, hasOldNode) == "" {
			continue // spare the nodes the search
		}
		written, err := daemonclient.Read[[]string](ctx, d.dc.Client(), api.AnonymousData, nil, old.ID)
		has := "has"
		if err != nil {
			written, has = implicitTargets(old.Spec), "may have"
		}
		for _, target := range written {
			if risk := implicitDataRisk(old.Spec, spec, target, hasOldNode); risk != "" {
				text := fmt.Sprintf("%s %s data that tasks wrote, %s", target, has, risk)
				fmt.Fprintln(d.dc.Err(), d.stack.VolumeError(d.key(spec.Name), target, text))
			}
			keepsWrites := err == nil && !hasOldNode && !implicitdata.IsConfigFile(target)
			if keepsWrites && isEditedFile(mountAt(old.Spec, target), mountAt(spec, target)) {
				file := spec.Name + ":" + target // as 'service cp' names it
				d.release.edits.withheld = append(d.release.edits.withheld,
					cluster.WithheldEdit{Volume: file, Directory: file})
			}
		}
	}
}

// isImplicit reports whether a mount is an anonymous volume or a writable uploaded file.
func isImplicit(m mount.Mount) bool {
	_, isUploaded := cluster.SentFiles(m)
	return !m.ReadOnly && (isUploaded || m.Type == mount.TypeVolume && m.Source == "")
}

// isEditedFile reports whether a writable uploaded file has changed in the project.
func isEditedFile(was, is mount.Mount) bool {
	before, wasUploaded := cluster.SentFiles(was)
	after, isUploaded := cluster.SentFiles(is)
	return wasUploaded && isUploaded && !is.ReadOnly && before != after
}

// implicitTargets returns the paths with implicit data that a spec shows. Its image may add others.
func implicitTargets(spec swarm.ServiceSpec) (targets []string) {
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if isImplicit(m) {
			targets = append(targets, path.Clean(m.Target))
		}
	}
	return targets
}

// mountAt returns the mount at a path, which is taken for a VOLUME of the image if the spec has none.
func mountAt(spec swarm.ServiceSpec, target string) mount.Mount {
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if path.Clean(m.Target) == target {
			return m
		}
	}
	return mount.Mount{Type: mount.TypeVolume}
}

// implicitDataRisk says what an update means for the data at a path, "" if the data is simply passed on.
func implicitDataRisk(old, next swarm.ServiceSpec, target string, hasOldNode bool) string {
	was, is := mountAt(old, target), mountAt(next, target)
	switch {
	case !isImplicit(is) || is.Type != was.Type:
		return "which the changed mount does not get; to keep it, save it first with 'miniswarm service cp'"
	case isEditedFile(was, is) && implicitdata.IsConfigFile(target):
		return "which your edit of this config file replaces"
	case isEditedFile(was, is) && hasOldNode:
		return "so the project's changed file is NOT deployed, except on nodes older than " +
			implicitdata.Feature.Level.Version() + ", where it replaces the data; upgrade them first"
	case isEditedFile(was, is):
		return "so the project's changed file is NOT deployed; to replace the data, mount the file with :ro, or " +
			"scale the service to 0 and back, which also empties its anonymous volumes"
	}
	return replacementRisk(old, next, hasOldNode)
}

// replacementRisk says why a new task may not get all implicit data of the old one, "" if it does.
func replacementRisk(old, next swarm.ServiceSpec, hasOldNode bool) string {
	constraints := func(s swarm.ServiceSpec) []string {
		if p := s.TaskTemplate.Placement; p != nil {
			return p.Constraints
		}
		return nil
	}
	isNew := func(c string) bool { return !slices.Contains(constraints(old), c) }
	switch {
	case hasOldNode:
		return "which a replaced replica may lose until all nodes run miniswarm " + implicitdata.Feature.Level.Version() +
			"; upgrade them first"
	case next.Mode.Global == nil && (slices.ContainsFunc(constraints(next), isNew) || reservesMore(old, next)):
		return "which is lost if the new constraints or reservations move the replica; to keep it, save it first with " +
			"'miniswarm service cp'"
	case next.UpdateConfig != nil && next.UpdateConfig.Order == swarm.UpdateOrderStartFirst:
		return "but with start-first a new replica gets only a copy, without later writes, and only if both fit on " +
			"the node; to keep all of it, use the order stop-first"
	}
	return ""
}

func reservesMore(old, next swarm.ServiceSpec) bool {
	reserved := func(s swarm.ServiceSpec) swarm.Resources {
		if r := s.TaskTemplate.Resources; r != nil && r.Reservations != nil {
			return *r.Reservations
		}
		return swarm.Resources{}
	}
	was, is := reserved(old), reserved(next)
	return is.NanoCPUs > was.NanoCPUs || is.MemoryBytes > was.MemoryBytes ||
		len(is.GenericResources) > len(was.GenericResources)
}
