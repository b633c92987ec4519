package servicetable

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// data returns the lines of the column DATA, and the notes about them.
func (s service) data() (lines, notes []string) {
	var uploaded []string
	waits, writesCopy := false, false
	for _, target := range s.targets() {
		m := replicadata.MountAt(s.Spec, target)
		m.Target = target
		_, isUploaded := cluster.SentFiles(m)
		seed, _ := cluster.Seed(m)
		if isCopy := isUploaded || seed != ""; isCopy && !m.ReadOnly {
			writesCopy = true
		}
		if isUploaded && m.ReadOnly {
			uploaded = append(uploaded, target)
		} else if text := s.describe(m); text != "" {
			lines = append(lines, target+": "+text)
		}
		waits = waits || s.waitsFor(m)
	}
	if len(uploaded) > 0 {
		lines = append(lines, strings.Join(uploaded, ", ")+": uploaded")
	}
	if writesCopy {
		notes = append(notes, copyNote)
	}
	isSettled := s.isPinned() || s.Spec.Labels[cluster.LabelStayWithVolumes] != ""
	if waits && !isSettled {
		notes = append(notes, waitsNote)
	}
	return lines, notes
}

// targets returns the paths of the mounts, and of the image's volumes as far as nodes have reported them.
func (s service) targets() (targets []string) {
	for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
		targets = append(targets, path.Clean(m.Target))
	}
	for _, t := range s.tasks {
		targets = append(targets, replicadata.Paths(t)...)
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

// describe says what a mount is, where its data is, and whether backups have it. It returns "" if it has no data.
func (s service) describe(m mount.Mount) string {
	backup := ", not in backups"
	isSaved := contents.Includes(s.stack, s.Service, m)
	if isSaved {
		backup = ", in backups"
	}
	kind, isOfReplica := replicaVolumeKind(m)
	isUnprotected := func(t *cluster.Task) bool { return !replicadata.IsProtected(s.snap, t) }
	isOfSystem := m.ReadOnly || hostdata.IsSystemPath(path.Clean(m.Source))
	switch seed, _ := cluster.Seed(m); {
	case isOfReplica && !replicadata.Kept(s.snap, s.Service):
		return kind + ", writes are lost with the container"
	case isOfReplica && slices.ContainsFunc(s.tasks, isUnprotected):
		return kind + ", not in backups until its node is upgraded"
	case isOfReplica && isCache(m):
		return kind + ", treated as a cache" + backup
	case isOfReplica && (s.isPinned() || s.waitsFor(m)):
		return kind + s.place(true) + backup
	case isOfReplica:
		return kind + ", left behind if its node fails" + backup
	case m.Type == mount.TypeBind && isOfSystem && !isSaved:
		return ""
	case m.Type == mount.TypeBind && m.ReadOnly && !s.isPinned():
		return "host path " + m.Source + ", read-only" + backup
	case m.Type == mount.TypeBind, cluster.CreatedFolder(m) != "":
		return "host path " + cmp.Or(cluster.CreatedFolder(m), m.Source) + s.place(s.isPinned()) + backup
	case seed != "":
		return "uploaded to volume " + m.Source + s.place(s.isPinned()) + backup
	case volumeplace.IsLocal(m):
		return "volume " + m.Source + s.place(s.isPinned()) + backup
	case m.Type == mount.TypeVolume && m.Source != "":
		return "volume " + m.Source + backup
	}
	return ""
}

func (s service) place(stays bool) string {
	switch {
	case !stays, len(s.nodes) > 1:
		return ", separate on each node"
	case len(s.nodes) == 0:
		return ", stays on its node"
	}
	return ", stays on " + s.nodes[0]
}

// isPinned reports whether named volumes or host paths keep the replicas on their nodes.
func (s service) isPinned() bool {
	return volumeplace.Stays(s.Service) || volumeplace.NodeOfPaths(s.snap, &s.Spec) != ""
}

// waitsFor reports whether a mount is a replica volume that pins its replica once it is written to.
func (s service) waitsFor(m mount.Mount) bool {
	_, isOfReplica := replicaVolumeKind(m)
	isConfig := m.Type == mount.TypeBind && replicadata.IsConfigFile(m.Target)
	return isOfReplica && !isConfig && !isCache(m) && replicadata.Waits(s.snap, s.Service)
}

func isCache(m mount.Mount) bool {
	return m.Type == mount.TypeVolume && replicadata.IsScratch(m.Target)
}

func replicaVolumeKind(m mount.Mount) (kind string, ok bool) {
	if m.Type == mount.TypeBind {
		return "uploaded file", replicadata.IsReplicaVolume(m)
	}
	return "anonymous volume", replicadata.IsReplicaVolume(m)
}
