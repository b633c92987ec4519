package docker

import (
	"errors"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/system"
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
