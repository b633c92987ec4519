package engineclient

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/versions"
)

// adaptTmpfsForEngine gives an engine before 27 each tmpfs with the option exec in the form of "docker run --tmpfs",
// because its mounts have no options.
func adaptTmpfsForEngine(host *container.HostConfig, version string) {
	if !versions.LessThan(version, "1.46") {
		return
	}
	host.Mounts = slices.DeleteFunc(slices.Clone(host.Mounts), func(m mount.Mount) bool {
		o := m.TmpfsOptions
		if o == nil || len(o.Options) != 1 || !slices.Equal(o.Options[0], []string{"exec"}) {
			return false
		}
		text := "exec"
		if m.ReadOnly {
			text += ",ro"
		}
		if o.Mode != 0 {
			text += fmt.Sprintf(",mode=%o", uint32(o.Mode))
		}
		if o.SizeBytes != 0 {
			text += fmt.Sprintf(",size=%d", o.SizeBytes)
		}
		if host.Tmpfs == nil {
			host.Tmpfs = make(map[string]string)
		}
		host.Tmpfs[m.Target] = text
		return true
	})
}
