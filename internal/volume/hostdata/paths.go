package hostdata

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
)

// Name returns the volume name for a stack's path. It must never change: stored data is found by it.
// The hash keeps apart paths that look alike as names.
func Name(stack, path string) string {
	sum := sha256.Sum256([]byte(path))
	return fmt.Sprintf("%s_%s-%x", stack, PlainName(path), sum[:3])
}

var notInName = regexp.MustCompile(`[^a-zA-Z0-9_.]+`)

// PlainName returns the end of a path in the characters that names may have.
func PlainName(path string) string {
	const maxLen = 40
	name := notInName.ReplaceAllString(path, "-")
	if name = strings.Trim(name[max(0, len(name)-maxLen):], "-."); name == "" {
		return "project"
	}
	return name
}

// Enclosing returns the paths whose volumes could have a clean path, from the outermost to the path itself.
func Enclosing(p string) (paths []string) {
	for ; p != "/" && p != "."; p = path.Dir(p) {
		paths = append(paths, p)
	}
	slices.Reverse(paths)
	return paths
}

// systemPaths belong to the machine, with all that is in them.
var systemPaths = strings.Fields("/dev /proc /sys /run /var/run /lib/modules /etc/localtime /etc/timezone " +
	"/etc/machine-id /var/lib/docker")

// systemDirectories belong to the machine, but unlike systemPaths they may contain an application's directories.
var systemDirectories = strings.Fields("/ /boot /etc /etc/ssl /etc/ssl/certs /lib /tmp /tmp/.X11-unix /usr /usr/bin " +
	"/usr/lib/modules /usr/share/ca-certificates /usr/share/zoneinfo /usr/src /var /var/lib /var/log /var/log/journal " +
	"/var/tmp")

// InSystemTree reports whether a path and everything below it belong to the machine.
func InSystemTree(p string) bool {
	return slices.ContainsFunc(systemPaths, func(dir string) bool { return pathname.Within(p, dir) })
}

// IsSystemPath reports whether a clean path belongs to the machine, and so is no application's data.
func IsSystemPath(p string) bool { return slices.Contains(systemDirectories, p) || InSystemTree(p) }

// IsSystemFile is [IsSystemPath] for a file, such as /etc/hosts or /usr/local/bin/docker.
func IsSystemFile(p string) bool {
	dir := path.Dir(p)
	return IsSystemPath(p) || IsSystemPath(dir) || path.Base(dir) == "bin"
}

// IsOnMedia reports whether a system path is where udisks mounts disks, and so may well have an application's data.
func IsOnMedia(p string) bool { return pathname.Within(p, "/run/media") }
