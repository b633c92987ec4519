package projectfiles

import (
	"crypto/sha256"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// This file classifies the sources (host paths) of a Compose project's bind mounts, and derives stable names for the
// volumes that replace them.

// isBelow reports whether a clean path is inside a directory.
func isBelow(p, directory string) bool {
	return p != directory && strings.HasPrefix(p, strings.TrimSuffix(directory, "/")+"/")
}

func isWithin(p, directory string) bool { return p == directory || isBelow(p, directory) }

// inside reports whether a source is the project's directory, or in it.
func (p *Project) inside(source string) bool {
	return p.Dir != "/" && isWithin(source, p.Dir)
}

// isWhole reports whether a source has the whole project in it. Such a mount is there for the code or for the machine,
// so the other sources in it are decided by themselves.
func (p *Project) isWhole(source string) bool { return isWithin(p.Dir, source) }

// relative returns a source as a file in the project's directory would name it.
func (p *Project) relative(source string) string {
	rel, err := filepath.Rel(p.Dir, source)
	switch rel = filepath.ToSlash(rel); {
	case err != nil:
		return source
	case rel == "." || rel == ".." || strings.HasPrefix(rel, "../"):
		return rel
	}
	return "./" + rel
}

// parts returns a source and the directories above it whose volumes it would be a part of, the source first.
func (p *Project) parts(source string) []string {
	all := []string{source}
	for dir := path.Dir(source); dir != "/" && dir != "." && !p.isWhole(dir); dir = path.Dir(dir) {
		all = append(all, dir)
	}
	return all
}

// volumeName returns the name of the volume that takes the place of a directory of the project. It does not depend on
// where the project is.
func (p *Project) volumeName(source string) string { return nameFor(p.Stack, p.relative(source)) }

// directoryVolumeName returns the name of the volume that stands for a directory which nodes create.
func (p *Project) directoryVolumeName(source string) string { return nameFor(p.Stack, source) }

// nameFor must never change: stored data is found by it. The hash keeps apart paths that look alike as names.
func nameFor(stack, path string) string {
	sum := sha256.Sum256([]byte(path))
	return fmt.Sprintf("%s_%s-%x", stack, plainName(path), sum[:3])
}

var notInName = regexp.MustCompile(`[^a-zA-Z0-9_.]+`)

// plainName returns the end of a path in the characters that names may have.
func plainName(path string) string {
	const maxLen = 40
	name := notInName.ReplaceAllString(path, "-")
	if name = strings.Trim(name[max(0, len(name)-maxLen):], "-."); name == "" {
		return "project"
	}
	return name
}

// fileExtensions show that a missing source is meant to be a file. A directory in its place would only make the service
// fail later.
var fileExtensions = strings.Fields(".cfg .cnf .conf .crt .db .env .htpasswd .html .ini .js .json .key .log .pem " +
	".php .properties .py .sh .sock .socket .sql .sqlite .sqlite3 .toml .txt .xml .yaml .yml")

// systemPaths belong to the machine, with all that is in them.
var systemPaths = strings.Fields("/dev /proc /sys /run /var/run /lib/modules /etc/localtime /etc/timezone " +
	"/etc/machine-id /var/lib/docker")

// timezoneFile is mounted by many Compose files, but current distributions have only /etc/localtime.
const timezoneFile = "/etc/timezone"

// systemDirectories belong to the machine, but unlike systemPaths they may contain an application's directories.
var systemDirectories = strings.Fields("/ /boot /etc /etc/ssl /etc/ssl/certs /lib /tmp /tmp/.X11-unix /usr /usr/bin " +
	"/usr/lib/modules /usr/share/ca-certificates /usr/share/zoneinfo /usr/src /var /var/lib /var/log /var/log/journal " +
	"/var/tmp")

func isSystemDirectory(source string) bool {
	return slices.Contains(systemDirectories, source) ||
		slices.ContainsFunc(systemPaths, func(dir string) bool { return isWithin(source, dir) })
}

// LooksLikeData guesses from its path alone whether a writable source is a data directory.
func LooksLikeData(source string) bool { return mayBeDirectory(source) && !isSystemDirectory(source) }

// mayBeDirectory reports whether a source that exists nowhere may be created as a directory.
func mayBeDirectory(source string) bool {
	return !slices.Contains(fileExtensions, strings.ToLower(path.Ext(source))) &&
		!slices.ContainsFunc(systemPaths, func(dir string) bool { return isWithin(source, dir) })
}
