package hostdata

import (
	"path"
	"strings"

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
	case h.Large && !IsRequested(spec, h):
		return Undecided
	}
	return Included
}

// isNamed reports whether a comma-separated list has the volume's name, its path, or a mount of it. A mount of a part,
// such as a cache, speaks for the whole only if the list has all of the service's mounts.
func isNamed(list string, spec *swarm.ServiceSpec, h cluster.HostData) bool {
	items := make(map[string]bool)
	for item := range strings.SplitSeq(list, ",") {
		items[path.Clean(strings.TrimSpace(item))] = true
	}
	mounts, named := 0, 0
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		if !Contains(h, m) {
			continue
		}
		mounts++
		if source := path.Clean(m.Source); items[source] || items[path.Clean(m.Target)] {
			if source == h.Path || source == h.Volume {
				return true
			}
			named++
		}
	}
	hasAllMounts := named > 0 && named == mounts
	return items[h.Volume] || items[h.Path] || hasAllMounts
}

// IsRequested reports whether a service's label asks for backups of a path, whatever kind of path it is.
func IsRequested(spec *swarm.ServiceSpec, h cluster.HostData) bool {
	return isNamed(settings.BackupInclude.Text(spec.Labels), spec, h)
}
