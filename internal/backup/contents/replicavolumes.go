package contents

import (
	"cmp"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file plans the backup of anonymous volumes and writable uploaded files. Only those that have a name, the replica
// volumes of package replicadata, can be saved.

// mounts returns a service's mounts, with an anonymous volume for each VOLUME of its image that none of them replaces.
func (f Facts) mounts(s *cluster.Service) []mount.Mount {
	c := s.Spec.TaskTemplate.ContainerSpec
	if c == nil {
		return nil
	}
	mounts := slices.Clone(c.Mounts)
	for _, target := range f.Declared[c.Image] {
		target = path.Join("/", target)
		if !slices.ContainsFunc(mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == target }) {
			mounts = append(mounts, mount.Mount{Type: mount.TypeVolume, Target: target})
		}
	}
	return mounts
}

// ReplicaPaths returns the container paths of the anonymous volumes and writable files that may have data to save.
func (f Facts) ReplicaPaths(s *cluster.Service) (targets []string) {
	isJob := s.Spec.Mode.ReplicatedJob != nil || s.Spec.Mode.GlobalJob != nil
	if isJob || !settings.StayWithVolumes.Bool(s.Spec.Labels) {
		return nil
	}
	for _, m := range f.mounts(s) {
		_, isFile := cluster.SentFiles(m)
		isDataVolume := isAnonymous(m) && !replicadata.IsScratch(m.Target)
		mayHaveData := isFile || isDataVolume
		if mayHaveData && !m.ReadOnly && !(use{service: s, mount: m}).excluded() {
			targets = append(targets, path.Clean(m.Target))
		}
	}
	return targets
}

func isAnonymous(m mount.Mount) bool {
	return m.Type == mount.TypeVolume && m.Source == "" && isOnDisk(m) && device(m) == ""
}

// addReplicaVolumes returns the uses of a service's replica volumes, and the places of those that were written to.
func (p *Plan) addReplicaVolumes(snap *cluster.Snapshot, base use) (uses []use, written []volumeplace.Place) {
	s := base.service
	for t := range snap.TasksOfService(s.ID) {
		for _, v := range namedVolumes(snap, t) {
			u := base
			u.replica, u.mount = v, mount.Mount{Type: mount.TypeVolume, Source: v.Name, Target: v.Target}
			uses = append(uses, u)
			node := snap.Volume(v.Name).Follow(replicadata.Home(t))
			hasData := v.Written || t.Running() && slices.Contains(p.facts.Written[s.ID], v.Target)
			if hasData && node != "" && !replicadata.IsLeftBehind(snap, v.Name, node) {
				written = append(written, volumeplace.Place{Volume: v.Name, Node: node})
			}
		}
	}
	for _, target := range p.facts.ReplicaPaths(s) {
		if p.hasUnnamedData(snap, s, target) {
			p.lack(s, target, "an anonymous volume or writable file is saved only after 'miniswarm stack deploy', on "+
				"nodes with miniswarm 0.8 or later")
		}
	}
	return uses, written
}

// namedVolumes returns a task's replica volumes.
// Stored by 0.7: a task has their labels, although its node has given them no names.
func namedVolumes(snap *cluster.Snapshot, t *cluster.Task) []replicadata.Volume {
	n := snap.Node(replicadata.Home(t))
	if isOld := n != nil && !replicadata.AreNamedOn(n); isOld || !replicadata.Kept(snap, snap.Service(t.ServiceID)) {
		return nil
	}
	return replicadata.Volumes(t)
}

// hasUnnamedData reports whether a running task may have written to a path at which it has no replica volume.
func (p *Plan) hasUnnamedData(snap *cluster.Snapshot, s *cluster.Service, target string) bool {
	if written, isKnown := p.facts.Written[s.ID]; isKnown && !slices.Contains(written, target) {
		return false
	}
	isThere := func(v replicadata.Volume) bool { return v.Target == target }
	for t := range snap.TasksOfService(s.ID) {
		if t.Wanted() && t.Running() && !slices.ContainsFunc(namedVolumes(snap, t), isThere) {
			return true
		}
	}
	return false
}

// isUnreportedReplicaVolume is true for one that nobody has written to, or that its node is too old to name.
func isUnreportedReplicaVolume(snap *cluster.Snapshot, p volumeplace.Place) bool {
	if _, ok := replicadata.Parse(p.Volume); !ok || replicadata.IsAdopted(snap, p.Volume) {
		return false
	}
	_, isReported := cmp.Or(snap.Node(p.Node), &cluster.Node{}).Volume(p.Volume)
	return !isReported
}
