package docker

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/agent/docker/internal/namespaces"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/filekind"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// editedFileWarnings names the bind-mounted files that were edited on the node after the container started.
func (c *Controller) editedFileWarnings() (warnings []string) {
	c.mu.Lock()
	process := &container.ContainerJSONBase{ID: c.status.ContainerID, State: &container.State{Pid: c.status.PID}}
	started := c.started
	c.mu.Unlock()
	if started.IsZero() {
		return nil
	}
	mounts := c.task.Spec.ContainerSpec.Mounts
	for _, m := range mounts {
		if !isEditedByUser(m, mounts) {
			continue
		}
		onNode, err := os.Stat(m.Source)
		if err != nil || !onNode.Mode().IsRegular() {
			continue
		}
		mounted, err := namespaces.Stat(container.InspectResponse{ContainerJSONBase: process}, m.Target)
		if err != nil {
			mounted = onNode // the modification time may still tell
		}
		if edit := describeEdit(m, onNode, mounted, started, time.Now()); edit != "" {
			warnings = append(warnings, fmt.Sprintf("%s %s; to load it, run 'miniswarm service restart %s'",
				m.Source, edit, c.task.ServiceAnnotations.Name))
		}
	}
	return warnings
}

// isEditedByUser reports whether a mount is of a host path that neither the system nor the container can replace.
func isEditedByUser(m mount.Mount, all []mount.Mount) bool {
	isHostPath := m.Type == mount.TypeBind && !cluster.IsProjectMount(m)
	isOfSystem := hostdata.IsSystemFile(m.Source) && !filekind.IsSource(m.Source)
	isWritableElsewhere := slices.ContainsFunc(all, func(o mount.Mount) bool {
		isWritableBind := o.Type == mount.TypeBind && !o.ReadOnly
		return isWritableBind && o.Target != m.Target && pathname.Within(m.Source, o.Source)
	})
	return isHostPath && !isOfSystem && !isWritableElsewhere
}

// describeEdit says what has happened to a mounted file, "" if nothing needs a reload.
func describeEdit(m mount.Mount, onNode, mounted fs.FileInfo, started, now time.Time) string {
	if !os.SameFile(onNode, mounted) { // sed -i, Git and many editors write a new file, and a mount keeps the old one
		return "was edited or replaced, but a replica still has the old file"
	}
	kind := filekind.Of(m.Target)
	isConfig := kind == filekind.Config || kind == filekind.JSON || path.Ext(m.Target) == "" // such as Caddyfile
	isModified := onNode.ModTime().After(started) && !onNode.ModTime().After(now)
	if m.ReadOnly && isConfig && isModified {
		return "was modified after a replica started, which may still use the old content"
	}
	return ""
}
