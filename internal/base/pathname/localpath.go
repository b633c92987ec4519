package pathname

import (
	"regexp"
	"strings"
)

// This file translates between the paths of the user's machine and those of nodes, which run Linux.

var (
	localDrive = regexp.MustCompile(`^[a-zA-Z]:/`)
	nodeDrive  = regexp.MustCompile(`^/[a-z](/|$)`)
)

// ForNode returns a path of the user's machine as a node would write it. A path of a node stays as it is.
func ForNode(system, path string) string {
	if system != "windows" {
		return path
	}
	slashed := strings.ReplaceAll(path, `\`, "/")
	switch {
	case localDrive.MatchString(slashed):
		return "/" + strings.ToLower(slashed[:1]) + slashed[2:]
	case strings.HasPrefix(path, `\\`): // with slashes, it is how users of Git Bash write a node's path
		return "/UNC" + slashed[1:]
	}
	return slashed
}

// Local undoes [ForNode].
func Local(system, path string) string {
	if system != "windows" {
		return path
	}
	if nodeDrive.MatchString(path) {
		path = strings.ToUpper(path[1:2]) + ":/" + strings.TrimPrefix(path[2:], "/")
	} else if share, ok := strings.CutPrefix(path, "/UNC/"); ok {
		path = "//" + share
	}
	return strings.ReplaceAll(path, "/", `\`)
}
