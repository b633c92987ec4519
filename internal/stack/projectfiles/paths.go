package projectfiles

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file classifies the sources (host paths) of a Compose project's bind mounts, and derives stable names for the
// volumes that replace them.

// isBelow reports whether a clean path is inside a directory.
func isBelow(p, directory string) bool {
	return p != directory && pathname.Within(p, directory)
}

// inside reports whether a source is the project's directory, or in it.
func (p *Project) inside(source string) bool {
	return p.Dir != "/" && pathname.Within(source, p.Dir)
}

// isWhole reports whether a source has the whole project in it. Such a mount is there for the code or for the machine,
// so the other sources in it are decided by themselves.
func (p *Project) isWhole(source string) bool { return pathname.Within(p.Dir, source) }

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
func (p *Project) volumeName(source string) string { return hostdata.Name(p.Stack, p.relative(source)) }

// directoryVolumeName returns the name of the volume that stands for a directory which nodes create.
func (p *Project) directoryVolumeName(source string) string { return hostdata.Name(p.Stack, source) }

// fileExtensions show that a missing source is meant to be a file. A directory in its place would only make the service
// fail later.
var fileExtensions = strings.Fields(".cfg .cnf .conf .crt .db .db3 .env .htpasswd .html .ini .js .json .key .log " +
	".pem .php .properties .py .sh .sock .socket .sql .sqlite .sqlite3 .toml .txt .xml .yaml .yml")

// timezoneFile is mounted by many Compose files, but current distributions have only /etc/localtime.
const timezoneFile = "/etc/timezone"

// LooksLikeData guesses from its path alone whether a writable source is a data directory.
func LooksLikeData(source string) bool {
	return mayBeDirectory(source) && !hostdata.IsSystemPath(source)
}

// mayBeDirectory reports whether a source that exists nowhere may be created as a directory.
func mayBeDirectory(source string) bool {
	return !slices.Contains(fileExtensions, strings.ToLower(path.Ext(source))) && !hostdata.InSystemTree(source)
}
