package contents

import (
	"cmp"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file plans the backup of the hosts' directories and files. Only those that a deployment has listed in the
// service's label (package hostdata) can be saved.

func isListed(s *cluster.Service, m mount.Mount) bool {
	return slices.ContainsFunc(hostdata.Of(&s.Spec), func(h cluster.HostData) bool { return hostdata.Contains(h, m) })
}

// wasHostData reports whether a release has listed a volume. Otherwise only its node can tell it from a named volume.
func wasHostData(snap *cluster.Snapshot, volume string) bool {
	for r := range snap.Releases() {
		for _, spec := range r.Services {
			if slices.ContainsFunc(hostdata.Of(&spec), func(h cluster.HostData) bool { return h.Volume == volume }) {
				return true
			}
		}
	}
	return false
}

// mayBindData reports whether a mount is a host path to which a service may write its data.
func mayBindData(m mount.Mount) bool {
	isWritableBind := m.Type == mount.TypeBind && !m.ReadOnly && !cluster.IsProjectMount(m)
	return isWritableBind && !hostdata.IsSystemPath(path.Clean(m.Source))
}

// bindsData is mayBindData without what the nodes know to be sockets, system files or on network file systems.
func (f Facts) bindsData(m mount.Mount) bool {
	if !mayBindData(m) {
		return false
	}
	source, isKnown := path.Clean(m.Source), false
	for _, n := range f.Nodes {
		kind, exists := n.Kinds[source]
		isDirectory := exists && kind != api.PathOther
		isDataFile := n.Facts[source].File && !hostdata.IsSystemFile(source)
		if isDirectory || isDataFile {
			return true
		}
		isKnown = isKnown || exists
	}
	return !isKnown
}

// lackNestedMounts records the writable mounts that are only left out because they lie within an excluded directory,
// such as a database within a media library.
func (p *Plan) lackNestedMounts(users []use) {
	for _, u := range users {
		for _, m := range u.service.Spec.TaskTemplate.ContainerSpec.Mounts {
			isNested := hostdata.Contains(u.host, m) && path.Clean(cmp.Or(device(m), m.Source)) != u.host.Path
			if isNested && !m.ReadOnly && !(use{service: u.service, mount: m}).excluded() {
				p.lack(u.service, m.Target, "it is within the excluded "+u.host.Path+"; to save it, move it out of there")
			}
		}
	}
}

// Uncopied returns the data that services reach through a volume, and that its node leaves out of an export.
func (p *Plan) Uncopied(v archive.Volume, info volumecopy.Info) (all []archive.Omission) {
	for _, u := range p.uses[v.Name] {
		for _, gap := range info.Gaps(&u.service.Spec) {
			if gap.Exclusion != "" { // the label is right, even if it names no mount
				mistaken := unmatchedWarning(u.service, gap.Exclusion)
				p.Warnings = slices.DeleteFunc(p.Warnings, func(text string) bool { return text == mistaken })
			} else if o := lacking(u.service, gap.Target, "on "+v.Node+", "+gap.Why); !slices.Contains(all, o) {
				all = append(all, o)
			}
		}
	}
	return all
}

// withoutNested leaves out the host paths that are saved as part of another, as when two stacks mount one directory.
// Their services then count as users of that one.
func (p *Plan) withoutNested(volumes []archive.Volume) (outermost []archive.Volume) {
	find := func(v archive.Volume) int {
		return slices.IndexFunc(outermost, func(o archive.Volume) bool { return o.NodeID == v.NodeID && o.Contains(v) })
	}
	byPath := func(a, b archive.Volume) int { return len(a.Path) - len(b.Path) }
	for _, v := range slices.SortedStableFunc(slices.Values(volumes), byPath) {
		i := find(v)
		if i < 0 {
			outermost = append(outermost, v)
			continue
		}
		outer := outermost[i].Name
		p.uses[outer] = append(p.uses[outer], p.uses[v.Name]...)
		p.LeftOut = append(p.LeftOut, Omit(v, "its files are in volume "+outer))
	}
	return outermost
}
