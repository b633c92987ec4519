package takeover

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// maxWritten limits the directories in a warning. A package upgrade in a container writes to hundreds.
const maxWritten = 12

// packageTrees are listed last.
var packageTrees = strings.Fields("/bin /etc /lib /sbin /usr/bin /usr/include /usr/lib /usr/sbin /usr/share")

// CopiedFiles returns the value of [api.ComposeQuery.Copied].
func (f Facts) CopiedFiles() (paths []string) {
	for _, s := range f.Services {
		for _, c := range s.TaskTemplate.ContainerSpec.Configs {
			if c.File != nil {
				paths = append(paths, path.Join("/", c.File.Name))
			}
		}
		for _, secret := range s.TaskTemplate.ContainerSpec.Secrets {
			if path.IsAbs(secret.File.Name) { // the others are in /run
				paths = append(paths, secret.File.Name)
			}
		}
	}
	slices.Sort(paths)
	return paths
}

// WrittenDirectories returns where a container has written outside its mounts, temporary and cache paths. A new
// directory stands for all that is in it. A result beyond maxWritten is cut after one more.
func WrittenDirectories(changes []container.FilesystemChange, mounts []string) []string {
	isAdded, isParent := make(map[string]bool), make(map[string]bool)
	for _, c := range changes {
		isAdded[c.Path], isParent[path.Dir(c.Path)] = c.Kind == container.ChangeAdd, true
	}
	holdsNoData := func(p string) bool {
		isMounted := slices.ContainsFunc(mounts, func(target string) bool { return pathname.Within(p, target) })
		isRuntimeFile := path.Base(p) == "docker-init" || slices.Contains([]string{".pid", ".sock"}, path.Ext(p))
		return isRuntimeFile || isMounted || replicadata.IsInScratch(p)
	}
	written := make(map[string]bool)
	for _, c := range changes {
		isWritten := c.Kind != container.ChangeDelete && !isParent[c.Path]
		if !isWritten || holdsNoData(c.Path) {
			continue
		}
		dir := path.Dir(c.Path)
		for dir != "/" && isAdded[path.Dir(dir)] {
			dir = path.Dir(dir)
		}
		if dir == "/" {
			dir = c.Path
		}
		written[dir] = true
	}
	var likelyData, ofPackages []string
	for _, dir := range slices.Sorted(maps.Keys(written)) {
		if slices.ContainsFunc(packageTrees, func(tree string) bool { return pathname.Within(dir, tree) }) {
			ofPackages = append(ofPackages, dir)
		} else {
			likelyData = append(likelyData, dir)
		}
	}
	return append(likelyData, ofPackages...)[:min(len(written), maxWritten+1)]
}

// mayHaveData is false only where entrypoints write their configuration. Elasticsearch keeps its data in /usr/share.
func mayHaveData(dir string) bool { return !pathname.Within(dir, "/etc") }

func (d *decider) warnOfWrittenFiles(c api.ComposeContainer) {
	var list []string
	for i, dir := range c.Details.Written {
		if i == maxWritten {
			dir = "..."
		}
		list = append(list, humanize.ShellWord(dir))
	}
	switch {
	case c.Details.WrittenError != "":
		d.warn("files that container %s has written outside its mounts are not copied, and cannot be listed (%s). "+
			"To see them, run 'docker diff %[1]s'", c.Name, c.Details.WrittenError)
	case slices.ContainsFunc(c.Details.Written, mayHaveData):
		d.warn("container %s has written outside its mounts, to %s. Those files stay in it. To give the stack a "+
			"directory, stop the container, run 'docker cp -a %[1]s:DIRECTORY .', and mount the copy",
			c.Name, strings.Join(list, ", "))
	case len(list) > 0:
		d.systemWrites = append(d.systemWrites, c.Name+" ("+strings.Join(list, ", ")+")")
	}
}
