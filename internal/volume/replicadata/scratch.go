package replicadata

import (
	"path"
	"slices"
	"strings"
)

// The paths at which an anonymous volume holds no data. When in doubt, a path is left out: some images keep their data
// below /tmp, or in a directory that is named "logs".
var (
	scratchTrees = []string{"/run/", "/var/run/", "/var/cache/", "/var/log/"}
	scratchNames = []string{"tmp", "cache", ".cache"}
	buildNames   = []string{"node_modules", ".next", ".nuxt", ".venv", "venv", "vendor", "__pycache__"}
)

// bindData is where BIND keeps zones and keys.
const bindData = "/var/cache/bind/"

// IsScratch reports whether an anonymous volume is at a temporary, cache, log or build path. It then passes to the
// replica's next container on the node, but is never reported, and is deleted with the replica.
func IsScratch(target string) bool {
	contains := func(tree string) bool { return strings.HasPrefix(path.Clean(target)+"/", tree) }
	if contains(bindData) {
		return false
	}
	return IsBuild(target) || slices.Contains(scratchNames, path.Base(target)) ||
		slices.ContainsFunc(scratchTrees, contains)
}

// IsInScratch reports whether a clean path is at or below a temporary, cache, log or build path.
func IsInScratch(p string) bool {
	if p == path.Dir(p) || strings.HasPrefix(p, bindData) {
		return false
	}
	return IsScratch(p) || IsInScratch(path.Dir(p))
}

// IsBuild reports whether an anonymous volume has a build's output, which is valid only with its image.
func IsBuild(target string) bool { return slices.Contains(buildNames, path.Base(target)) }
