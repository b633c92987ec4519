package docker

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/system"
	"golang.org/x/sys/unix"
)

// ErrRootless is the reason why a node with a data plane cannot use a rootless engine.
var ErrRootless = errors.New("the Docker Engine is rootless, so published ports and overlay networks cannot reach " +
	"its containers; use an engine that runs as root, or do without both: " +
	"set MINISWARM_NO_DATA_PLANE=true in /etc/default/miniswarm and restart the miniswarm daemon")

// Rootless reports whether the engine runs without root. Its bridges are then in another network namespace.
func Rootless(info system.Info) bool { return hasSecurityOption(info, "rootless") }

func hasSecurityOption(info system.Info, name string) bool {
	return slices.ContainsFunc(info.SecurityOptions, func(o string) bool { return strings.HasPrefix(o, "name="+name) })
}

// containerFileLabel is the SELinux label that 'docker run -v FILE:TARGET:z' sets. A container's own level is not known
// before it is created. Other containers cannot read the file all the same, because they do not have the mount.
const containerFileLabel = "system_u:object_r:container_file_t:s0"

// labelForContainers lets containers under SELinux read a file.
func labelForContainers(path string) error {
	if err := unix.Setxattr(path, "security.selinux", []byte(containerFileLabel), 0); err != nil {
		return fmt.Errorf("the engine uses SELinux, and the file cannot get the label %s (is container-selinux "+
			"installed?): %w", containerFileLabel, err)
	}
	return nil
}
