package projectfiles

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file lists the paths on the nodes that move and are backed up as volumes (package hostdata).

// listHostData gives each mount of such a path its entry. Nested paths share the entry of the outermost.
func (p *Plan) listHostData() {
	roots := make(map[string]bool)
	for _, d := range p.decisions {
		if p.needsEntry(d) {
			roots[d.Source], roots[p.movedRoot(d.Source)] = true, true
		}
	}
	for i := range p.decisions {
		d := &p.decisions[i]
		d.entry = nil
		enclosing := hostdata.Enclosing(d.Source)
		outermost := slices.IndexFunc(enclosing, func(dir string) bool { return roots[dir] })
		if outermost >= 0 && (d.fate == stays || d.fate == created) {
			d.entry = p.entryFor(enclosing[outermost])
		}
	}
}

func (p *Plan) needsEntry(d decision) bool {
	isOnNodes := d.fate == stays || d.fate == created
	if !isOnNodes {
		return false
	}
	at := p.holdersOf(d.bind)
	isForeign := func(n *api.NodeSources) bool { return n.Kinds[d.Source] == api.PathOther && !n.Facts[d.Source].File }
	wasListed := slices.ContainsFunc(hostdata.Enclosing(d.Source), func(dir string) bool { return p.listed[dir] != nil })
	canBeAdded := p.HostData && len(at.have) > 0
	switch {
	case p.movedRoot(d.Source) != "":
		return true
	case p.isRequested(d.Source) && (wasListed || canBeAdded):
		return true
	case hostdata.IsSystemPath(d.Source), slices.ContainsFunc(at.have, isForeign):
		return false
	case wasListed:
		return true
	case !p.HostData:
		return false
	case len(at.have) == 0: // one that exists is listed when its node responds
		return d.fate == created && len(p.nodesWithVolume(p.volumeOf(d))) == 0
	case d.ofProject && len(at.have)+len(at.excluded)+len(at.unreachable) == 1:
		return true
	case at.have[0].Facts[d.Source].File:
		isDistributed := len(at.have) > 1 && replicadata.IsConfigFile(d.Source) // its copies would block every move
		isOfNode := isDistributed || hostdata.IsSystemFile(d.Source)
		return !d.ReadOnly && !isOfNode && settings.StayWithVolumes.Bool(d.service.Labels)
	}
	return p.isData(d.bind)
}

// isRequested reports whether a service that mounts a source has declared it as data, which overrides every guess.
func (p *Plan) isRequested(source string) bool {
	h := cluster.HostData{Volume: p.directoryVolumeName(source), Path: source}
	return slices.ContainsFunc(p.binds, func(b *bind) bool {
		return b.Source == source && hostdata.IsRequested(b.service, h)
	})
}

func (p *Plan) entryFor(root string) *cluster.HostData {
	h := cluster.HostData{Volume: p.directoryVolumeName(root), Path: root}
	if old := p.listed[root]; old != nil {
		h = *old
	}
	for _, n := range p.Nodes {
		if facts := n.Facts[root]; facts.Kind != "" && !p.isOutdatedOn(n.ID, root) {
			h.File = facts.File || facts.SharedFile
		}
	}
	h.ReadOnly = true
	for _, b := range p.binds {
		if pathname.Within(b.Source, root) {
			h.ReadOnly = h.ReadOnly && !p.isWritten(b)
		}
	}
	return &h
}

// deployedEntries returns the host data of a stack, by path.
func deployedEntries(deployed map[string]swarm.Service) map[string]*cluster.HostData {
	entries := make(map[string]*cluster.HostData)
	for _, s := range deployed {
		for _, h := range hostdata.Of(&s.Spec) {
			if entries[h.Path] == nil {
				entries[h.Path] = &h
			}
		}
	}
	return entries
}

// sizeOf returns the largest size of a path on the nodes whose services may mount it.
func (p *Plan) sizeOf(root string) (bytes int64, isLarge bool) {
	for _, b := range p.binds {
		if !pathname.Within(b.Source, root) {
			continue
		}
		for _, n := range p.holdersOf(b).have {
			facts := p.examined[n.ID][root]
			bytes, isLarge = max(bytes, facts.Bytes), isLarge || !facts.Small
		}
	}
	return bytes, isLarge
}

// labelHostData stores the entries in a service's spec.
func (p *Plan) labelHostData(s *swarm.ServiceSpec) {
	var list []cluster.HostData
	for _, d := range p.decisions {
		if d.service == s && d.entry != nil {
			list = append(list, *d.entry)
		}
	}
	s.Labels = hostdata.WithList(s.Labels, list)
	if len(list) == 0 && len(hostdata.Mounted(p.deployed(s).Labels, &s.TaskTemplate)) > 0 {
		s.Labels[cluster.LabelHostData] = hostdata.None
	}
}

// resolveBackupLabels replaces a mount's relative source by its target in the backup labels, because the cluster does
// not know the project's directory.
func (p *Project) resolveBackupLabels(b *bind) {
	for _, label := range []string{settings.BackupExclude.Label, settings.BackupInclude.Label} {
		items := strings.Split(b.service.Labels[label], ",")
		for i, item := range items {
			if item = strings.TrimSpace(item); strings.HasPrefix(item, ".") && path.Join(p.Dir, item) == b.Source {
				items[i] = b.Target
				b.service.Labels[label] = strings.Join(items, ",")
			}
		}
	}
}

// backupLine describes an entry that is new. Only the first mount of its path gets a text.
func (p *Plan) backupLine(d decision) string {
	if d.entry == nil || d.entry.Path != d.Source || p.listed[d.Source] != nil {
		return ""
	}
	isSaved, first := false, d.bind
	for _, o := range slices.Backward(p.decisions) {
		if o.entry != nil && o.entry.Path == d.Source {
			isSaved = isSaved || !hostdata.IsExcluded(o.service, *o.entry)
		}
		if o.entry != nil && o.Source == d.Source {
			first = o.bind
		}
	}
	if first != d.bind {
		return ""
	}
	bytes, isLarge := p.sizeOf(d.Source)
	size := humanize.Bytes(bytes)
	if isLarge {
		size = "at least " + size
	}
	if isSaved {
		return fmt.Sprintf("is volume %s (%s), which is in backups", d.entry.Volume, size)
	}
	return fmt.Sprintf("is volume %s (%s), which is not in backups", d.entry.Volume, size)
}
