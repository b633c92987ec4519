package replicadata

import (
	"fmt"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file explains when an update or rollback would lose a replica's implicit data: its anonymous volumes, and the
// writable files that 'stack deploy' has uploaded for its bind mounts. Normally the replica's next task on the same
// node inherits that data. The returned texts are clauses for the caller's warning.

// isImplicit reports whether a mount is an anonymous volume or a writable uploaded file.
func isImplicit(m mount.Mount) bool {
	_, isUploaded := cluster.SentFiles(m)
	return !m.ReadOnly && (isUploaded || m.Type == mount.TypeVolume && m.Source == "")
}

// IsEditedFile reports whether a writable uploaded file has changed in the project.
func IsEditedFile(was, is mount.Mount) bool {
	before, wasUploaded := cluster.SentFiles(was)
	after, isUploaded := cluster.SentFiles(is)
	return wasUploaded && isUploaded && !is.ReadOnly && before != after
}

// Targets returns the paths with implicit data that a spec shows. Its image may add others.
func Targets(spec swarm.ServiceSpec) (targets []string) {
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if isImplicit(m) {
			targets = append(targets, path.Clean(m.Target))
		}
	}
	return targets
}

// MountAt returns the mount at a path, which is taken for a VOLUME of the image if the spec has none.
func MountAt(spec swarm.ServiceSpec, target string) mount.Mount {
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if path.Clean(m.Target) == target {
			return m
		}
	}
	return mount.Mount{Type: mount.TypeVolume}
}

// Risk says what an update means for the data at a path, "" if the data is simply passed on.
func Risk(old, next swarm.ServiceSpec, target string, hasOldNode bool) string {
	was, is := MountAt(old, target), MountAt(next, target)
	switch {
	case !isImplicit(is) || is.Type != was.Type:
		return "which the changed mount does not get; to keep it, save it first with 'miniswarm service cp'"
	case IsEditedFile(was, is) && IsConfigFile(target):
		return "which your edit of this config file replaces"
	case IsEditedFile(was, is) && hasOldNode:
		return "so the project's changed file is NOT deployed, except on nodes older than " +
			Feature.Level.MinVersion() + ", where it replaces the data; upgrade them first"
	case IsEditedFile(was, is):
		return "so the project's changed file is NOT deployed; to replace the data, mount the file with :ro, or " +
			"scale the service to 0 and back, which also empties its anonymous volumes"
	}
	return ReplacementRisk(old, next, hasOldNode)
}

// ReplacementRisk says why a new task may not get all implicit data of the old one, "" if it does.
func ReplacementRisk(old, next swarm.ServiceSpec, hasOldNode bool) string {
	constraints := func(s swarm.ServiceSpec) []string {
		if p := s.TaskTemplate.Placement; p != nil {
			return p.Constraints
		}
		return nil
	}
	isNew := func(c string) bool { return !slices.Contains(constraints(old), c) }
	switch {
	case hasOldNode:
		return "which a replaced replica may lose until all nodes run miniswarm " + Feature.Level.MinVersion() +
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

// RollbackWarnings names the data that a service may lose by returning to a spec. A rollback must not wait for nodes,
// so it does not ask them whether tasks have written any.
func RollbackWarnings(snap *cluster.Snapshot, svc *cluster.Service, to swarm.ServiceSpec) (warnings []string) {
	if !Kept(snap, svc) {
		return nil
	}
	var paths []string
	for t := range snap.TasksOfService(svc.ID) {
		paths = append(paths, Paths(t)...)
	}
	slices.Sort(paths)
	for _, target := range slices.Compact(paths) {
		risk := Risk(svc.Spec, to, target, !Supported(snap))
		if risk == "" && to.Mode.Replicated != nil && settings.Replicas(&to) < settings.Replicas(&svc.Spec) {
			risk = "which is deleted with the replicas that the rollback removes"
		}
		if risk != "" {
			warnings = append(warnings,
				fmt.Sprintf("Warning: %s of service %s may have data that tasks wrote, %s.", target, to.Name, risk))
		}
	}
	return warnings
}
