package volumehost

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/subpath"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file finds the mounts within host data through which containers use other files than a copy reads. The engine
// follows the links in a mount's source, and a copy must not: a container may have made them, so that a recovery would
// write wherever it likes.

func (v volume) uncopiedMounts() (uncopied []volumecopy.UncopiedMount) {
	root := cmp.Or(v.link, v.dir)
	for _, m := range v.host.Mounts {
		why := ""
		if link := linkOut(root, m.Source); link != "" {
			why = fmt.Sprintf("the symbolic link %s leads out of the directory %s, and is not followed; "+
				"mount %s instead of %s", link, root, resolved(m.Source), m.Source)
		} else if at := hidingMount(m); at != "" {
			why = fmt.Sprintf("containers do not see the disk at %s, and have files in the directory that it hides; "+
				"mount that disk elsewhere, and add it to the service's mounts", at)
		}
		if why != "" {
			uncopied = append(uncopied, volumecopy.UncopiedMount{HostMount: m, Why: why})
		}
	}
	return uncopied
}

// linkOut returns the first link on the way from root to a path below it that would not lead to the same files in a
// copy of root, or "". The copy has the path root, but its machine may lack the links above it.
func linkOut(root, path string) string {
	dir := resolved(root)
	_, links := followLinks(path)
	for _, link := range links {
		if !subpath.Within(link, dir) {
			continue
		}
		inCopy, _ := os.Readlink(link)
		if !filepath.IsAbs(inCopy) {
			inCopy = filepath.Join(root, strings.TrimPrefix(filepath.Dir(link), dir), inCopy)
		}
		if !subpath.Within(resolved(link), dir) || !subpath.Within(filepath.Clean(inCopy), root) {
			return link
		}
	}
	return ""
}

// hidingMount returns a mount point below a mount's source that hides files which containers see, or "".
func hidingMount(m volumecopy.HostMount) string {
	if !m.NonRecursive {
		return ""
	}
	source := resolved(m.Source)
	points, _ := mountPoints()
	for _, at := range points {
		if below, isBelow := strings.CutPrefix(at, source+"/"); isBelow && mayHideFiles(source, below) {
			return at
		}
	}
	return ""
}

// mayHideFiles looks at a path below source as a container does, in a detached mount without those below it.
func mayHideFiles(source, below string) bool {
	tree, err := unix.OpenTree(unix.AT_FDCWD, source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return true
	}
	defer unix.Close(tree)
	return !isVacant(fmt.Sprintf("/proc/self/fd/%d/%s", tree, below))
}
