package docker

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster/template"
)

// VolumeWarnings returns a warning for each volume that already existed with other driver options than the task asks
// for. The engine then uses them as they are. volumes lists those of the node.
func (c *Controller) VolumeWarnings(volumes func() []*volume.Volume) []string {
	spec := c.task.Spec.ContainerSpec
	if spec == nil || !slices.ContainsFunc(spec.Mounts, hasDriverOptions) {
		return nil
	}
	node := c.rt.Node()
	templates := template.ContextOf(c.task, node.ID, node.Description)
	fields, err := templates.Expand(spec)
	if err != nil {
		return nil // the task would have been rejected
	}
	return staleOptions(fields.Mounts, volumes())
}

func hasDriverOptions(m mount.Mount) bool {
	return m.Type == mount.TypeVolume && setsDriverOptions(m.VolumeOptions)
}

func setsDriverOptions(o *mount.VolumeOptions) bool {
	return o != nil && o.DriverConfig != nil && len(o.DriverConfig.Options) > 0
}

// staleOptions names the options in which volumes differ from their mounts. It omits their values, which may be
// passwords.
func staleOptions(mounts []mount.Mount, volumes []*volume.Volume) (warnings []string) {
	for _, m := range mounts {
		i := slices.IndexFunc(volumes, func(v *volume.Volume) bool { return v.Name == m.Source })
		if i < 0 || !hasDriverOptions(m) {
			continue
		}
		has, wants := volumes[i].Options, m.VolumeOptions.DriverConfig.Options
		keys := slices.AppendSeq(slices.Collect(maps.Keys(has)), maps.Keys(wants))
		keys = slices.DeleteFunc(keys, func(key string) bool { return has[key] == wants[key] })
		if slices.Sort(keys); len(keys) > 0 {
			warnings = append(warnings, fmt.Sprintf("volume %s was created with other driver options (%s), which stay "+
				"in force; give the volume a new name, or remove the service and run 'docker volume rm %[1]s' on the "+
				"node, which deletes what the volume has on its disk", m.Source, strings.Join(slices.Compact(keys), ", ")))
		}
	}
	return warnings
}
