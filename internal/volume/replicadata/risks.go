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

// This file explains when a replica's next task does not get all data of its replica volumes after an update or
// rollback. The returned texts are clauses for the caller's warning.

const staysOutdated = "as an outdated volume"

// IsReplicaVolume reports whether a mount is an anonymous volume or a writable uploaded file.
func IsReplicaVolume(m mount.Mount) bool {
	_, isUploaded := cluster.SentFiles(m)
	return !m.ReadOnly && (isUploaded || m.Type == mount.TypeVolume && m.Source == "")
}

// IsEditedFile reports whether a writable uploaded file has changed in the project.
func IsEditedFile(was, is mount.Mount) bool {
	before, wasUploaded := cluster.SentFiles(was)
	after, isUploaded := cluster.SentFiles(is)
	return wasUploaded && isUploaded && !is.ReadOnly && before != after
}

// Targets returns the paths of the replica volumes that a spec shows. Its image may add others.
func Targets(spec swarm.ServiceSpec) (targets []string) {
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if IsReplicaVolume(m) {
			targets = append(targets, path.Clean(m.Target))
		}
	}
	return targets
}

// MountAt returns the mount at a path, which is taken for a VOLUME of the image if the spec has none.
func MountAt(spec swarm.ServiceSpec, target string) mount.Mount {
	return mountOf(&spec.TaskTemplate, target)
}

// Risk says what an update means for the data at a path, "" if the data is simply passed on.
func Risk(old, next swarm.ServiceSpec, target string) string {
	was, is := MountAt(old, target), MountAt(next, target)
	_, adopts := Parse(is.Source)
	switch {
	case adopts:
		return "which it keeps if " + is.Source + " is its current volume; otherwise it stays " + staysOutdated
	case !IsReplicaVolume(is) || is.Type != was.Type:
		return "which the changed mount does not get; it stays " + staysOutdated +
			", and 'miniswarm volume export' and 'volume import' copy it to another volume"
	case IsEditedFile(was, is) && IsConfigFile(target):
		return "which your edit of this config file replaces; their last version stays " + staysOutdated
	case IsEditedFile(was, is):
		return "so the project's changed file is NOT deployed; to replace the data, mount the file with :ro, or " +
			"remove its volume while the service is scaled to 0, which deletes what tasks wrote"
	}
	return ReplacementRisk(old, next)
}

// ReplacementRisk says why a new task may not get all data of the old one, "" if it does.
func ReplacementRisk(old, next swarm.ServiceSpec) string {
	constraints := func(s swarm.ServiceSpec) []string {
		if p := s.TaskTemplate.Placement; p != nil {
			return p.Constraints
		}
		return nil
	}
	isNew := func(c string) bool { return !slices.Contains(constraints(old), c) }
	switch {
	case next.Mode.Global == nil && (slices.ContainsFunc(constraints(next), isNew) || reservesMore(old, next)):
		return "which does not follow if the new constraints or reservations move the replica; to take it along, " +
			"run 'miniswarm volume move' first"
	case next.UpdateConfig != nil && next.UpdateConfig.Order == swarm.UpdateOrderStartFirst:
		return "but with start-first a new replica gets only a copy, without later writes; to pass on all of it, " +
			"use the order stop-first"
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

// RollbackWarnings names the data that a service may leave behind by returning to a spec.
func RollbackWarnings(snap *cluster.Snapshot, svc *cluster.Service, to swarm.ServiceSpec) (warnings []string) {
	if !Kept(snap, svc) {
		return nil
	}
	for _, m := range svc.Spec.TaskTemplate.ContainerSpec.Mounts {
		isNamed := m.Type == mount.TypeVolume && m.Source != "" && !m.ReadOnly
		if isNamed && IsReplicaVolume(MountAt(to, path.Clean(m.Target))) {
			warnings = append(warnings, fmt.Sprintf("Warning: service %s starts without its data in %s, because that "+
				"release does not mount volume %s there. The volume is kept; to use it again, deploy your file again.",
				to.Name, m.Target, m.Source))
		}
	}
	for _, target := range WrittenPaths(snap, svc) {
		risk := Risk(svc.Spec, to, target)
		if risk == "" && to.Mode.Replicated != nil && settings.Replicas(&to) < settings.Replicas(&svc.Spec) {
			risk = "which the replicas that the rollback removes leave behind " + staysOutdated
		}
		if risk != "" {
			warnings = append(warnings,
				fmt.Sprintf("Warning: %s of service %s may have data that tasks wrote, %s.", target, to.Name, risk))
		}
	}
	return warnings
}

// WrittenPaths returns the sorted paths of the replica volumes that a service's tasks may have written to.
func WrittenPaths(snap *cluster.Snapshot, svc *cluster.Service) (paths []string) {
	for t := range snap.TasksOfService(svc.ID) {
		n := snap.Node(t.NodeID)
		isUnreported := t.NodeID != "" && (!AreNamedOn(n) || n.Status.State != swarm.NodeStateReady)
		for _, v := range Volumes(t) {
			if v.Written || isUnreported {
				paths = append(paths, v.Target)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// HowToStartAfresh returns the advice for a replica volume that keeps a new version from arriving.
func HowToStartAfresh(service, volume string) string {
	return fmt.Sprintf("starting afresh deletes ALL data in the volume, including any uploads and settings: to do so, "+
		"run 'miniswarm service scale %s=0', save the data with 'miniswarm volume export %s -o FILE', "+
		"run 'miniswarm volume rm --force %[2]s', and scale it back", service, volume)
}
