package projectfiles

import (
	"slices"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/grouping"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file lists the bind-mounted data directories that exist on nodes, so that the leader can form placement groups
// (services that run on one node) where the data is. A decision says what becomes of one bind mount (decide.go); only
// those that stay bind mounts matter here. A pin is a generated node.id constraint.

// Placement returns the host directories that tie services to nodes. Call it before [Plan.Apply].
func (p *Plan) Placement() api.StackPlacement {
	placement := api.StackPlacement{
		Directories: make(map[string][]api.HostDirectory), Generated: make(map[string]string),
	}
	for _, d := range p.decisions {
		name := d.service.Name
		if p.pinsGroup(d) {
			placement.Directories[name] = append(placement.Directories[name], p.hostDirectory(d))
		}
		if p.needsConstraint(d) {
			placement.Generated[name] = pinPrefix + d.node.ID
		}
	}
	return placement
}

// needsConstraint reports whether a mount pins its service where a group does not, as for a device or under an old
// leader. A deployed constraint stays.
func (p *Plan) needsConstraint(d decision) bool {
	if d.node == nil {
		return false
	}
	return !p.pinsGroup(d) || pinOf(p.deployed(d.service), d.service) == d.node.ID
}

// pinsGroup reports whether a mount is a path on the nodes, with data that a placement group must stay with.
func (p *Plan) pinsGroup(d decision) bool {
	canJoin := grouping.MayJoin(d.service)
	isDataFile := d.entry != nil && d.entry.File && p.isWritten(d.bind) && !replicadata.IsConfigFile(d.Source)
	hasData := isDataFile || p.isData(d.bind)
	isRequested := d.entry != nil && p.isRequested(d.entry.Path)
	isOfSystem := hostdata.IsSystemPath(d.Source) && !isRequested
	if !canJoin || d.fate != stays || !hasData || isOfSystem {
		return false
	}
	var kinds []api.PathKind
	for _, n := range p.holdersOf(d.bind).have {
		kinds = append(kinds, n.Kinds[d.Source])
	}
	was, _ := volumeplace.GroupOf(p.deployed(d.service))
	if d.entry != nil && d.entry.File { // a generated constraint would keep it from moving
		isOnlyCopy := isDataFile && len(kinds) == 1
		return d.node != nil || isOnlyCopy || slices.Contains(was.Directories, d.Source)
	}
	if isRequested && (len(kinds) == 1 || slices.Contains(was.Directories, d.Source)) {
		return true
	}
	// An old node gives no kind, and may have it by NFS. Listed data has none while its disk is not mounted.
	isKnown := len(kinds) > 0 && (d.entry != nil || !slices.Contains(kinds, ""))
	return !slices.Contains(kinds, api.PathOther) && (isKnown || slices.Contains(was.Directories, d.Source))
}

func (p *Plan) hostDirectory(d decision) api.HostDirectory {
	ids := func(nodes []*api.NodeSources) (ids []string) {
		for _, n := range nodes {
			ids = append(ids, n.ID)
		}
		return ids
	}
	at := p.holdersOf(d.bind)
	if d.node != nil && p.movedRoot(d.Source) != "" { // other nodes may have unrelated files there
		at.have = []*api.NodeSources{d.node}
	}
	dir := api.HostDirectory{Path: d.Source, Nodes: ids(at.have), Filled: ids(filled(at.have, d.Source))}
	if dir.Only = d.node != nil; !dir.Only { // otherwise the plan's own warning names the unreachable nodes
		dir.Silent = ids(at.unreachable)
	}
	return dir
}

// filled returns those of the nodes on which a directory is not known to be empty.
func filled(nodes []*api.NodeSources, source string) []*api.NodeSources {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *api.NodeSources) bool {
		return n.Kinds[source] == api.PathEmpty
	})
}
