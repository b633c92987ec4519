package hostdata

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// LargeSize is the size above which a directory may be a media library, which a backup must not include unasked.
const LargeSize = 10 << 30

// Choice says whether backups have some host data. Among several services, the highest value counts.
type Choice int

// The choices.
const (
	Excluded  Choice = iota // by a label
	Undecided               // it is large, and no label names it
	Included
)

// BackupChoice returns what one service says about host data that it mounts.
func BackupChoice(spec *swarm.ServiceSpec, h cluster.HostData) Choice {
	switch {
	case isNamed(settings.BackupExclude.Text(spec.Labels), spec, h):
		return Excluded
	case h.Large && !isNamed(settings.BackupInclude.Text(spec.Labels), spec, h):
		return Undecided
	}
	return Included
}

// isNamed reports whether a comma-separated list has the volume's name, its path, or a container path that mounts it.
func isNamed(list string, spec *swarm.ServiceSpec, h cluster.HostData) bool {
	for item := range strings.SplitSeq(list, ",") {
		item = path.Clean(strings.TrimSpace(item))
		isTarget := func(m mount.Mount) bool { return Contains(h, m) && path.Clean(m.Target) == item }
		if item == h.Volume || item == h.Path || slices.ContainsFunc(spec.TaskTemplate.ContainerSpec.Mounts, isTarget) {
			return true
		}
	}
	return false
}
