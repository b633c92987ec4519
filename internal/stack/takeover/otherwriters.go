package takeover

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// AddedData returns the volumes and paths that services begin to write with this deployment.
func (f Facts) AddedData() (sources []string) {
	for _, s := range f.Services {
		sources = append(sources, s.addedData()...)
	}
	slices.Sort(sources)
	return slices.Compact(sources)
}

func (s Service) addedData() (sources []string) {
	for _, m := range s.mounts() {
		ours := api.ComposeMount{Source: sourceOf(m), ReadOnly: m.ReadOnly}
		isSame := func(old mount.Mount) bool { return sourceOf(old) == ours.Source && !old.ReadOnly }
		if isWritableData(ours) && !slices.ContainsFunc(s.DeployedMounts, isSame) {
			sources = append(sources, ours.Source)
		}
	}
	return sources
}

func isWritableData(m api.ComposeMount) bool {
	isOfSystem := isSystemPath(m) && !hostdata.IsOnMedia(m.Source)
	return m.Source != "" && !m.ReadOnly && !isOfSystem && !isConfigFile(m)
}

// WritesAny reports whether a mount can write to one of the volumes or paths, or to a part of one.
func WritesAny(m api.ComposeMount, sources []string) bool {
	return isWritableData(m) && slices.ContainsFunc(sources, func(source string) bool {
		areNested := pathname.Within(source, m.Source) || pathname.Within(m.Source, source)
		return source == m.Source || path.IsAbs(source) && areNested
	})
}

// checkOtherWriters looks at the projects that keep running beside the stack. It waits for complete facts, because a
// bind mount may yet become an upload.
func (d *decider) checkOtherWriters() {
	if !d.IsComplete {
		return
	}
	for _, p := range slices.Concat(d.Projects, d.OtherWriters) {
		if isTakenOver := d.Project != nil && p.Name == d.Project.Name && p.NodeID == d.Project.NodeID; isTakenOver {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(d.Services)) {
			if s := d.Services[key]; d.mayStartOn(s, p.NodeID) {
				d.checkWriter(s, p)
			}
		}
	}
}

// mayStartOn is true unless the service's constraints, or the data that it takes over, keep it from a node.
func (d *decider) mayStartOn(s Service, nodeID string) bool {
	for _, pull := range d.Steps.Pulls {
		if pull.Service == s.Name {
			return slices.Contains(pull.NodeIDs, nodeID)
		}
	}
	return !slices.ContainsFunc(d.Nodes, func(n api.NodeSources) bool {
		return n.ID == nodeID && !slices.Contains(n.Services, s.Name)
	})
}

// checkWriter refuses a second copy of a program. Another program, such as a backup tool, may be meant to share data.
func (d *decider) checkWriter(s Service, p api.ComposeProject) {
	data := s.addedData()
	for _, c := range p.Containers {
		i := slices.IndexFunc(c.Mounts, func(m api.ComposeMount) bool { return WritesAny(m, data) })
		if mayRun := c.Running || c.StartsAtBoot; i < 0 || !mayRun {
			continue
		}
		shared := fmt.Sprintf("%s writes to the same data as service %s of %s, which mounts %s",
			s.Name, c.Service, Title(p), describe(c.Mounts[i]))
		if Program(c.Image) == Program(s.TaskTemplate.ContainerSpec.Image) {
			d.refuseUnlessForced(shared+" and has the same image", "Two writers can corrupt a database. "+
				"Give one of them other data, or replace that project: use its name and files, with --take-over.")
		} else {
			d.warn("%s", shared)
		}
	}
}
