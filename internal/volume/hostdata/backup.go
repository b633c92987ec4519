package hostdata

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// LargeSize is the size above which a directory may be a media library, which is costly to measure.
const LargeSize = 10 << 30

// IsExcluded reports whether one service excludes host data from backups. It is saved unless all that list it do.
func IsExcluded(spec *swarm.ServiceSpec, h cluster.HostData) bool {
	return isNamed(settings.BackupExclude.Text(spec.Labels), spec, h)
}

// Exclusions returns the names and paths that a service excludes from backups.
func Exclusions(spec *swarm.ServiceSpec) []string {
	list := strings.Split(settings.BackupExclude.Text(spec.Labels), ",")
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return slices.DeleteFunc(list, func(text string) bool { return text == "" })
}

// ExclusionOf returns the item of a service's label that excludes one of some clean paths, or "".
func ExclusionOf(spec *swarm.ServiceSpec, paths ...string) string {
	for _, item := range Exclusions(spec) {
		if slices.Contains(paths, path.Clean(item)) {
			return item
		}
	}
	return ""
}

// HowToExclude returns the advice for a name or path that cannot be saved, and the services that mount it.
func HowToExclude(item string, services ...string) string {
	return fmt.Sprintf("if it needs no backup, add '%s: %s' to the deploy.labels of %s; "+
		"without a Compose file, use 'service update --backup-exclude'",
		settings.BackupExclude.Label, item, strings.Join(services, " and "))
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
