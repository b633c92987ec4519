package volumehost

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file finds the mounts within host data through which containers use other files than are in its directory. The
// engine follows the links in a mount's source. A copy gets the target's files in place of such a link, and never
// writes to the target: a container may have made the link, so that a recovery would write wherever it likes.

// resolveMounts sets the links that a copy of host data follows, and the mounts whose files it lacks.
func (c *conversation) resolveMounts(ctx context.Context, v *volume) error {
	bySource := func(a, b volumecopy.HostMount) int { return strings.Compare(a.Source, b.Source) }
	for _, m := range slices.SortedFunc(slices.Values(v.host.Mounts), bySource) {
		root, why := v.rootOf(m.Source), ""
		if link := linkOut(root, m.Source); link != "" {
			obstacle, err := c.whyNotFollowed(ctx, *v, link, m.Source)
			if err != nil {
				return err
			}
			if obstacle == "" {
				below := strings.TrimPrefix(m.Source, v.mountedPath()+"/")
				v.followed = append(v.followed, treecopy.Link{Path: below, Target: resolved(m.Source)})
			} else {
				why = fmt.Sprintf("the symbolic link %s is not followed to %s, because %s", link, resolved(m.Source), obstacle)
			}
		}
		if at := hidingMount(m); at != "" {
			why = fmt.Sprintf("containers do not see the disk at %s, and have files in the directory that it hides; "+
				"mount that disk elsewhere, and add it to the service's mounts", at)
		}
		if why != "" {
			v.uncopied = append(v.uncopied, volumecopy.UncopiedMount{HostMount: m, Why: why})
		}
	}
	return nil
}

// rootOf returns the innermost followed link that has a mount's source, or else the volume's path.
func (v volume) rootOf(source string) string {
	for _, link := range slices.Backward(v.followed) {
		if root := filepath.Join(v.mountedPath(), link.Path); pathname.Within(source, root) {
			return root
		}
	}
	return v.mountedPath()
}

// whyNotFollowed returns why a copy cannot have the files of a mount in place of a link, and what to do, or "".
func (c *conversation) whyNotFollowed(ctx context.Context, v volume, link, source string) (string, error) {
	root, target := v.rootOf(source), resolved(source)
	instead := fmt.Sprintf("; mount %s instead of %s", target, source)
	overlaps := func(path string) bool { return filepath.IsAbs(path) && areNested(resolved(path), target) }
	st, err := os.Stat(target)
	switch {
	case err != nil, c.checkMounted(target) != nil:
		return "that is missing, or its disk is not mounted; restore or mount it", nil
	case slices.Contains(v.host.Excluded, source):
		return "backups exclude it" + instead, nil
	case link != filepath.Join(resolved(root), strings.TrimPrefix(source, root)):
		return "the link itself is not mounted" + instead, nil
	case !st.IsDir() && (!st.Mode().IsRegular() || hostdata.IsSystemFile(target)), c.IsShared(target),
		hostdata.IsSystemPath(target) && !hostdata.IsOnMedia(target), overlaps(c.disk.volumes), overlaps(c.stateDir):
		return "that belongs to the system or to a network file system" + instead, nil
	}
	others := []string{v.dir}
	for _, l := range v.followed {
		others = append(others, l.Target)
	}
	volumes, err := c.engine.NamedVolumes(ctx)
	if err != nil {
		return "", err
	}
	for _, other := range volumes {
		if other != nil && !areNested(other.Options["device"], v.mountedPath()) {
			others = append(others, other.Options["device"])
		}
	}
	if slices.ContainsFunc(others, overlaps) { // a copy would make two of them
		return "those files are also mounted by another path" + instead, nil
	}
	users, err := c.users(ctx, v)
	if slices.ContainsFunc(users, func(u user) bool { return u.hasOtherFilesAt(source, st) }) {
		return "it has changed since a container mounted it; check it, and restart the service", err
	}
	return "", err
}

// hasOtherFilesAt reports whether a running container has mounted a source when that was not the given file.
func (u user) hasOtherFilesAt(source string, now os.FileInfo) bool {
	return u.active() && slices.ContainsFunc(u.mounts, func(m container.MountPoint) bool {
		if filepath.Clean(m.Source) != source {
			return false
		}
		at, _ := followLinks(u.root(), m.Destination)
		mounted, err := os.Stat(u.root() + at)
		return err == nil && !os.SameFile(mounted, now)
	})
}

// areNested reports whether one of two absolute paths contains the other.
func areNested(a, b string) bool {
	return filepath.IsAbs(a) && (pathname.HasPrefix(a, b) || pathname.HasPrefix(b, a))
}

// linkOut returns the first link on the way from root to a path below it that would not lead to the same files in a
// copy of root, or "". The copy has the path root, but its machine may lack the links above it.
func linkOut(root, path string) string {
	dir := resolved(root)
	_, links := followLinks("", path)
	for _, link := range links {
		if !pathname.Within(link, dir) {
			continue
		}
		inCopy, _ := os.Readlink(link)
		if !filepath.IsAbs(inCopy) {
			inCopy = filepath.Join(root, strings.TrimPrefix(filepath.Dir(link), dir), inCopy)
		}
		if !pathname.Within(resolved(link), dir) || !pathname.Within(filepath.Clean(inCopy), root) {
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
