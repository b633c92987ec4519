package fullbackup

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Paths are relative to a machine's base directory. Each comes after its parent. The names of files end in ".db".
var (
	dataPaths      = []string{"project/data", "project/data/db", "project/data/db/wal", "project/data/app.db"}
	mediaPaths     = []string{"srv/media", "srv/media/thumbs", "srv/media/thumbs/small"}
	mountablePaths = slices.Concat(dataPaths, mediaPaths, []string{"project/uploads", "project/state.db", "srv/index.db"})
	volumePaths    = []string{
		"docker/volumes/files/_data", "docker/volumes/files/_data/a", "docker/volumes/files/_data/a/b",
	}
	allPaths = slices.Concat([]string{"project", "srv"}, mountablePaths, volumePaths)
)

func isFilePath(p string) bool { return strings.HasSuffix(p, ".db") }

// form is what a path is on a machine.
type form string

const (
	plain               form = ""
	disk                form = "mounted disk"
	linkToDisk          form = "link to another disk"
	relativeLinkOutside form = "relative link to a directory elsewhere"
	relativeLinkBeside  form = "relative link to a sibling"
	absoluteLinkBeside  form = "absolute link to a sibling"
	resolvedLinkBeside  form = "link to the resolved path of a sibling"
)

var unusualForms = []form{
	disk, disk, linkToDisk, linkToDisk, relativeLinkOutside, relativeLinkBeside, absoluteLinkBeside, resolvedLinkBeside,
}

// layout is the files of a server, and the services that mount them.
type layout struct {
	forms map[string]form
	// late has the paths that the first deployment does not find. They get their form after it.
	late     map[string]bool
	services []layoutService
}

type layoutService struct {
	// stack is empty for a service from "service create".
	stack, name string
	mounts      []layoutMount
}

// layoutMount has a host path, a volume, or both for a volume whose driver options point to the path.
type layoutMount struct {
	path, volume, subpath            string
	readOnly, notRecursive, excluded bool
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func generateLayout(random *rand.Rand) layout {
	l := layout{forms: map[string]form{}, late: map[string]bool{}}
	oddsOfUnusual := pick(random, 2, 4, 30)
	for _, p := range allPaths {
		if random.IntN(oddsOfUnusual) == 0 {
			l.forms[p] = pick(random, unusualForms...)
		}
		mayBeLate := slices.Contains(mountablePaths, p) && !isFilePath(p)
		l.late[p] = l.late[path.Dir(p)] || slices.Contains(volumePaths, p) || mayBeLate && random.IntN(6) == 0
	}
	paths := pick(random, mountablePaths, dataPaths, mediaPaths) // few paths make nested mounts likely
	for i := range 1 + random.IntN(3) {
		s := layoutService{stack: pick(random, "shop", "shop", "shop", "shop", "shop", "blog", ""), name: fmt.Sprint("s", i)}
		for range 1 + random.IntN(3) {
			s.mounts = append(s.mounts, l.generateMount(random, paths, s.stack != ""))
		}
		l.services = append(l.services, s)
	}
	return l
}

func (l layout) generateMount(random *rand.Rand, paths []string, isInStack bool) layoutMount {
	p, kind := pick(random, paths...), random.IntN(16)
	// Only a deployment creates a missing path, and only a writable directory.
	canBeCreated := isInStack && !isFilePath(p)
	switch {
	case kind < 4, l.late[p] && !canBeCreated:
		return layoutMount{volume: pick(random, "files", "files", "cache"), subpath: pick(random, "", "", "a", "a/b")}
	case l.late[p]:
		return layoutMount{path: p}
	case kind == 4 && !isFilePath(p):
		return layoutMount{path: p, volume: "device-" + path.Base(p)}
	}
	return layoutMount{path: p, readOnly: kind == 5 || kind == 6, notRecursive: kind == 7}
}

// isOrdinary reports whether a backup must be whole: stacks mount everything without driver options, and nothing below
// a mounted path is a link or a disk.
func (l layout) isOrdinary() bool {
	for _, s := range l.services {
		for _, m := range s.mounts {
			isBelow := func(p string) bool { return p != m.path && pathname.Within(p, m.path) && l.forms[p] != plain }
			if m.path != "" && (s.stack == "" || m.volume != "" || slices.ContainsFunc(allPaths, isBelow)) {
				return false
			}
		}
	}
	return true
}

// isPlain reports whether a move to an empty machine must work: there is one stack, which writes to all of its mounts,
// and no link or disk. A directory that the deployment creates within another is a second volume, and cannot move.
func (l layout) isPlain() bool {
	var mounts []layoutMount
	for _, s := range l.services {
		if mounts = append(mounts, s.mounts...); s.stack != "shop" {
			return false
		}
	}
	for _, m := range mounts {
		encloses := func(o layoutMount) bool { return o.path != "" && strings.HasPrefix(m.path, o.path+"/") }
		if m.readOnly || l.late[m.path] && slices.ContainsFunc(mounts, encloses) {
			return false
		}
	}
	return len(l.forms) == 0 && l.isOrdinary()
}

func (l layout) String() string {
	var text strings.Builder
	for _, p := range allPaths {
		if l.forms[p] != plain || l.late[p] && !slices.Contains(volumePaths, p) {
			fmt.Fprintf(&text, "%s: %q, late: %v\n", p, l.forms[p], l.late[p])
		}
	}
	for _, s := range l.services {
		fmt.Fprintf(&text, "%s: %+v\n", s.fullName(), s.mounts)
	}
	return text.String()
}

func (s layoutService) fullName() string { return strings.TrimPrefix(s.stack+"_"+s.name, "_") }

func (s layoutService) spec(base string) (spec swarm.ServiceSpec) {
	spec.Name, spec.Labels = s.fullName(), map[string]string{}
	if s.stack != "" {
		spec.Labels[cluster.LabelStack] = s.stack
	}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	container := &swarm.ContainerSpec{Image: "app:1"}
	for i, m := range s.mounts {
		container.Mounts = append(container.Mounts, m.at(fmt.Sprint("/mount", i), base))
		if m.excluded {
			spec.Labels[settings.BackupExclude.Label] = container.Mounts[i].Target
		}
	}
	spec.TaskTemplate.ContainerSpec = container
	return spec
}

func (m layoutMount) at(target, base string) mount.Mount {
	source := path.Join(base, m.path)
	if m.volume == "" {
		bind := mount.Mount{Type: mount.TypeBind, Source: source, Target: target, ReadOnly: m.readOnly}
		if m.notRecursive {
			bind.BindOptions = &mount.BindOptions{NonRecursive: true}
		}
		return bind
	}
	options := &mount.VolumeOptions{Subpath: m.subpath}
	if m.path != "" {
		options.DriverConfig = &mount.Driver{Name: "local", Options: bindOptions(source)}
	}
	return mount.Mount{Type: mount.TypeVolume, Source: m.volume, Target: target, VolumeOptions: options}
}

func bindOptions(path string) map[string]string {
	return map[string]string{"type": "none", "o": "bind", "device": path}
}
