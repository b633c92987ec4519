package archive

import (
	"archive/tar"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/plural"
)

// This file finds the symbolic links that lead out of a volume, so that a backup can report that it lacks their
// targets.

// maxLinkExamples bounds the report of a volume, which may have thousands of links.
const maxLinkExamples = 10

// runtimeDirectories have sockets and devices, such as the target of mysql.sock, but no data.
var runtimeDirectories = []string{"/run/", "/var/run/", "/dev/"}

// volumeCopy is a volume in the archive, with its symbolic links that lead outside. The writer finds these itself,
// because a node only counts them, and only for the last volume of an export.
type volumeCopy struct {
	Volume
	links    int
	examples []string
}

// recordLink records a tar entry if it is a link that leads outside, and to none of the backup's volumes. Its name must
// be relative to the volume.
func (v *volumeCopy) recordLink(e *entry, volumes []Volume) {
	if e.kind() != tar.TypeSymlink {
		return
	}
	name, target := path.Clean(e.name()), e.linkTarget()
	aboveRoot := strings.HasPrefix(path.Join(path.Dir(name), target)+"/", "../")
	if !aboveRoot && !path.IsAbs(target) {
		return
	}
	hasTarget := func(dir string) bool { return strings.HasPrefix(path.Clean(target)+"/", dir) }
	if slices.ContainsFunc(runtimeDirectories, hasTarget) {
		return
	}
	isSaved := func(o Volume) bool { return o.NodeID == v.NodeID && o.Contains(Volume{Path: path.Clean(target)}) }
	if v.Path != "" && slices.ContainsFunc(volumes, isSaved) { // in other volumes, the target is a container's path
		return
	}
	if v.links++; v.links <= maxLinkExamples {
		v.examples = append(v.examples, fmt.Sprintf("%.200s -> %.200s", name, target))
	}
}

// OutsideLinks returns an omission for each written volume with links that are absolute or lead above its root.
func (w *Writer) OutsideLinks() (all []Omission) {
	for _, v := range w.begun {
		if v.links == 0 {
			continue
		}
		list := strings.Join(v.examples, ", ")
		if v.links > len(v.examples) {
			list += ", ..."
		}
		all = append(all, Omission{
			What: fmt.Sprintf("data behind %s in volume %s on %s", plural.Count(v.links, "symbolic link"), v.Name, v.Node),
			Why:  "links that are absolute or leave the volume are not followed (" + list + ")",
		})
	}
	return all
}
