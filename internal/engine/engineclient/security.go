package engineclient

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/system"
)

// ErrRootless is the reason why a node with a data plane cannot use a rootless engine.
var ErrRootless = errors.New("the Docker Engine is rootless, so published ports and overlay networks cannot reach " +
	"its containers; use an engine that runs as root, or do without both: " +
	"set MINISWARM_NO_DATA_PLANE=true in /etc/default/miniswarm and restart the miniswarm daemon")

// Rootless reports whether the engine runs without root. Its bridges are then in another network namespace.
func Rootless(info system.Info) bool { return HasSecurityOption(info, "rootless") }

// HasSecurityOption reports whether the engine uses a security feature, such as "selinux" or "userns".
func HasSecurityOption(info system.Info, name string) bool {
	return slices.ContainsFunc(info.SecurityOptions, func(o string) bool { return strings.HasPrefix(o, "name="+name) })
}

// RemappedRoot returns the user and group id on the machine that are root in containers. An engine with --userns-remap
// appends UID.GID to the name of its data directory.
func RemappedRoot(info system.Info) (uid, gid int) {
	if !HasSecurityOption(info, "userns") {
		return 0, 0
	}
	if n, err := fmt.Sscanf(filepath.Base(info.DockerRootDir), "%d.%d", &uid, &gid); n != 2 || err != nil {
		return 0, 0
	}
	return uid, gid
}
