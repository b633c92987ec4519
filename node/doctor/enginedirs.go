package doctor

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/system"
)

// containerdConfig is the configuration of a containerd that runs as a service.
const containerdConfig = "/etc/containerd/config.toml"

var (
	tomlTable = regexp.MustCompile(`(?m)^\s*\[`)
	tomlRoot  = regexp.MustCompile(`(?m)^\s*root\s*=\s*["']([^"']*)["']`)
)

// EngineDirs returns where the engine on this machine keeps its data.
func EngineDirs(info system.Info) []string { return engineDirs(info, containerdConfig) }

// engineDirs returns where the engine keeps its data, first images and containers. With the containerd image store,
// these are in containerd's directory, which the engine's data-root does not move. config is containerd's file.
func engineDirs(info system.Info, config string) []string {
	containerdStore := slices.Contains(info.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"})
	// An engine that finds no containerd starts its own, with the directory below its data-root.
	ownContainerd := info.Containerd != nil &&
		strings.HasSuffix(info.Containerd.Address, "/docker/containerd/containerd.sock")
	if !containerdStore || ownContainerd {
		return []string{info.DockerRootDir}
	}
	text, _ := os.ReadFile(config) // without the file, the defaults apply
	if table := tomlTable.FindIndex(text); table != nil {
		text = text[:table[0]]
	}
	root := ""
	if m := tomlRoot.FindSubmatch(text); m != nil {
		root = string(m[1])
	}
	return []string{cmp.Or(root, "/var/lib/containerd"), info.DockerRootDir}
}
