package volumehost

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file handles host paths that are symbolic links. Transfers work on the link's target, and the link stays.

// maxLinks is the kernel's limit for one path.
const maxLinks = 40

// followLinks returns where an absolute path leads, even if nothing is there, and the links on the way. All paths
// are as a process sees them whose root directory is root.
func followLinks(root, path string) (target string, links []string) {
	target = "/"
	for rest := path; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, "/")
		next := filepath.Join(target, name)
		to, err := os.Readlink(root + next)
		if err != nil || len(links) == maxLinks {
			target = next
			continue
		}
		if filepath.IsAbs(to) {
			target = "/"
		}
		links, rest = append(links, next), to+"/"+rest
	}
	return target, links
}

func resolved(path string) string {
	target, _ := followLinks("", path)
	return target
}

// checkLink refuses to write through a link that leads nowhere, or that would let a container choose what root writes.
func (c *conversation) checkLink(ctx context.Context, v volume) error {
	if v.link == "" {
		return nil
	}
	refuse := func(why string) error {
		return volumecopy.Refuse(volumecopy.Unsupported, "%s is a link to %s, %s, or remove the link", v.link, v.dir, why)
	}
	target, links := followLinks("", v.link)
	isOfSystem := hostdata.IsSystemPath(v.dir) || v.host.File && hostdata.IsSystemFile(v.dir)
	switch _, err := os.Stat(v.link); {
	case err != nil, target != v.dir:
		return refuse("which is missing; mount its disk, create it empty")
	case isOfSystem && !hostdata.IsOnMedia(v.dir):
		return refuse("which belongs to the system; write that path in the Compose file")
	case c.place.has(string(standby)) && !sameMount(c.place.dir(standby), c.disk.stagingFor(v.dir).staging):
		return refuse("but the standby copy is on another disk; if the current data is intact, " +
			"delete the copy with 'miniswarm volume rm --spare' and copy again")
	}
	writable, err := c.writableByContainers(ctx)
	for _, dir := range writable {
		isInside := func(link string) bool { return pathname.Within(link, dir) }
		if slices.ContainsFunc(links, isInside) && !pathname.Within(v.dir, dir) {
			return refuse("which a container with " + dir + " may have chosen; write the right path in the Compose file")
		}
	}
	return err
}

// writableByContainers returns the resolved directories of all volumes and writable mounts.
func (h *Host) writableByContainers(ctx context.Context) (dirs []string, err error) {
	add := func(path string) {
		if filepath.IsAbs(path) {
			dirs = append(dirs, resolved(path))
		}
	}
	volumes, err := h.engine.NamedVolumes(ctx)
	if err != nil {
		return nil, err
	}
	for _, v := range volumes {
		if v != nil {
			add(v.Mountpoint)
			add(v.Options["device"])
		}
	}
	containers, err := h.engine.AllContainers(ctx)
	for _, c := range containers {
		for _, m := range c.Mounts {
			if m.RW {
				add(m.Source)
			}
		}
	}
	return dirs, err
}
