package projectfiles

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file decides what 'stack deploy' does with each bind mount, whose source may exist on the user's machine, on
// some nodes, or nowhere. Data is a directory that services write to, and content is a file or read-only directory. To
// send a source is to upload it to the managers. Mounts that are already deployed keep their form where possible, so
// that no service starts without its data.

// fate is what becomes of a bind mount.
type fate int

const (
	// stays leaves the mount as it is. The check of the deployment names the nodes that lack its source.
	stays fate = iota
	// sent makes it a bind mount of uploaded files, which the managers store.
	sent
	// created makes it a volume that stands for a directory which the node creates.
	created
	// seeded makes it a volume that begins with the content of the project's directory.
	seeded
	// skipped removes the mount.
	skipped
	// refused ends the deployment.
	refused
)

// decision is the fate of one bind mount.
type decision struct {
	*bind
	fate fate
	// node is the only one that has the source of a mount that stays. It may be nil.
	node *api.NodeSources
	// root is the directory that a seeded volume takes the place of: the source, or a directory above it.
	root string
	// exists is set if the volume is from an earlier deployment.
	exists bool
	// why is the reason for a refusal, or for a mount that stays although it should not.
	why string
	// entry is the host data that has the source, or nil.
	entry *cluster.HostData
	// isOutdated is set if the source has moved to another machine. edits then has the paths that were changed here.
	isOutdated bool
	edits      []string
}

// nodesBySource sorts the nodes that meet the constraints of a service by what they say about a source.
type nodesBySource struct {
	// lack has no drained nodes, because no task needs the source there.
	have, lack, unreachable []*api.NodeSources
	// excluded have the source, and do not meet the constraints.
	excluded []*api.NodeSources
}

// decider has the facts for the decisions of one deployment.
type decider struct {
	*Project
	api.SourcesResponse
	// listed has the host data of the deployed stack, by path.
	listed map[string]*cluster.HostData
}

// Decide returns what becomes of the bind mounts.
func (p *Project) Decide(nodes api.SourcesResponse) *Plan {
	plan := &Plan{decider: decider{p, nodes, deployedEntries(p.Deployed)}}
	for _, b := range p.binds {
		d := plan.decide(b)
		if d.fate == refused && replicas(b.service) == 0 && !cluster.IsProjectMount(p.deployedMount(b)) {
			d = decision{} // no task needs the source yet
		}
		d.bind = b
		plan.checkJournal(&d)
		plan.decisions = append(plan.decisions, d)
	}
	plan.nestVolumes()
	plan.pinServices()
	plan.listHostData()
	return plan
}

func (x *decider) decide(b *bind) decision {
	at, isData := x.holdersOf(b), x.isData(b)
	isContent := !isData && b.local.Kind != Missing && b.local.Kind != Other
	_, wasBound := findMount(x.deployed(b.service), isBindOf(b.Source))
	_, wasSent := cluster.SentFiles(x.deployedMount(b))
	isMovedData := !wasSent && x.movedRoot(b.Source) != "" && x.isWritten(b)
	switch {
	case b.Source == timezoneFile && len(at.lack) > 0 && (!wasBound || len(at.have)+len(at.unreachable) == 0):
		return decision{fate: skipped}
	case isMovedData && wasBound:
		return decision{}
	case isMovedData && isContent:
		return x.decideMoved(b)
	case isContent && x.SendAlways, isContent && wasSent && !wasBound:
		return x.send(b)
	case wasBound && (!isContent || len(at.have)+len(at.unreachable) > 0):
		return decision{}
	case wasSent && b.ofProject && b.local.Kind == Missing && len(at.lack) > 0 && !x.wasSentEmpty(b):
		return refuse("was sent with the last deployment, and does not exist now; restore it, or remove the mount")
	}
	if d, ok := x.earlierVolume(b, at); ok && !wasBound && !(isContent && b.local.Kind != EmptyDirectory) {
		return d
	}
	if isMovedData {
		return x.decideMoved(b)
	}
	if part := x.movedPart(b); part != "" && isData && !hostdata.IsSystemPath(b.Source) {
		return refuse("contains %s, which has moved to another node; mount its other parts separately, "+
			"or choose that node with the constraint node.hostname==NODE", part)
	}
	if len(at.lack) == 0 && !wasSent {
		return decision{}
	}
	if isData {
		return x.decideData(b, at)
	}
	return x.decideContent(b, at)
}

// decideContent decides for a file or a read-only directory that some node lacks.
func (x *decider) decideContent(b *bind, at nodesBySource) decision {
	switch kind := b.local.Kind; {
	case kind == Other, (kind == Missing || kind == EmptyDirectory) && len(at.have) > 0:
		return decision{}
	case x.isLiveFile(b.Source) && len(at.have)+len(at.unreachable) > 0 && !isGlobal(b.service):
		return decision{}
	case kind == Missing && !(b.relative && b.mayCreate && mayBeDirectory(b.Source)):
		return decision{}
	case errors.Is(b.local.Err, ErrTooLarge) && x.mayBeLarge(b) && len(at.have)+len(at.unreachable) > 0:
		return decision{why: b.local.Err.Error() + "; to send it all the same, add --send-files"} // as a media library
	case b.local.Err != nil && len(at.have)+len(at.unreachable) > 0:
		return decision{why: "it cannot be sent: " + b.local.Err.Error()}
	case kind == File && !b.ReadOnly && len(at.have) == 0 && x.hasMoved(b):
		return refuse("would replace %s, to which the service may have written; write that path as the source, "+
			"or add --send-files to use this machine's file", x.writtenPath(b))
	}
	return x.send(b)
}

// isLiveFile reports whether the stack keeps data in a file on a node. A renamed or added service must get that file,
// because an upload would lack the later writes.
func (x *decider) isLiveFile(source string) bool {
	h := x.listed[source]
	return h != nil && h.File && !h.ReadOnly && !replicadata.IsConfigFile(source)
}

func (x *decider) send(b *bind) decision {
	if errors.Is(b.local.Err, ErrTooLarge) {
		return x.sendLarge(b)
	}
	if b.local.Err != nil {
		return refuse("cannot be sent: %v; put it into an image or a volume, or on the nodes", b.local.Err)
	}
	return decision{fate: sent}
}

// decideData handles data directories, which services write to, if some node lacks them.
func (x *decider) decideData(b *bind, at nodesBySource) decision {
	isHere := b.local.Kind == Directory || b.relative && b.local.Kind == EmptyDirectory
	switch {
	case len(at.have) == 1 && !isGlobal(b.service):
		return decision{node: at.have[0]}
	case len(at.have) > 0, b.BindOptions != nil: // a volume cannot pass mounts on
		return decision{}
	case !isHere && !(b.mayCreate && mayBeDirectory(b.Source)), b.outside == File, b.outside == Other:
		return decision{}
	case b.ReadOnly && x.isInBoundDirectory(b): // another service may be about to write it, as a file or as a directory
		return decision{}
	case len(at.unreachable) > 0:
		return refuse("may have data on %s, which is not responding; deploy when it is back, "+
			"or exclude it with the constraint node.hostname!=%s", names(at.unreachable), at.unreachable[0].Name)
	case len(at.excluded) == 0 && x.isBoundNow(b.Source): // its data has vanished
		return decision{}
	case x.hasMoved(b):
		return refuse("is not on any node, and the service has its data in %s now; write that path as the source, "+
			"or remove the service to start without its data", x.writtenPath(b))
	case !b.relative && !isHere, x.isInBoundDirectory(b):
		return decision{fate: created}
	}
	return decision{fate: seeded, root: b.Source}
}

// hasMoved reports whether the service writes to a path that ends like the source. Then the files are probably as they
// were, and only the project's directory or the user's home is another one.
func (x *decider) hasMoved(b *bind) bool {
	old, end := x.writtenPath(b), path.Base(b.Source)
	if b.ofProject {
		end = x.relative(b.Source)
	}
	return old != "" && old != b.Source && strings.HasSuffix(old, strings.TrimSuffix(path.Clean("/"+end), "/"))
}

func refuse(format string, args ...any) decision {
	return decision{fate: refused, why: fmt.Sprintf(format, args...)}
}

// earlierVolume returns the volume that an earlier deployment has made of a source.
func (x *decider) earlierVolume(b *bind, at nodesBySource) (decision, bool) {
	exists := func(name string) bool {
		if _, ok := findMount(x.deployed(b.service), isVolume(name)); ok {
			return true
		}
		nodes := x.nodesWithVolume(name)
		if len(at.have) > 0 && !slices.ContainsFunc(nodes, meets(b.service.Name)) && len(nodes) > 0 {
			return false // that volume is for a service on other nodes, and this one has the directory
		}
		_, isMounted := x.deployedVolume(b.service, name)
		return isMounted || len(nodes) > 0
	}
	if b.local.Kind == File {
		return decision{}, false
	}
	if exists(x.directoryVolumeName(b.Source)) && !x.isRegistered(b) {
		return decision{fate: created, exists: true}, true
	}
	for _, root := range x.parts(b.Source) {
		if b.ofProject && exists(x.volumeName(root)) {
			return decision{fate: seeded, root: root, exists: true}, true
		}
	}
	return decision{}, false
}

// isRegistered reports whether the volume for a source only gives a name to a path that services bind-mount.
func (x *decider) isRegistered(b *bind) bool {
	if _, isMounted := x.deployedVolume(b.service, x.directoryVolumeName(b.Source)); isMounted {
		return false
	}
	says := func(n api.NodeSources) bool { return n.Facts[b.Source].Registered }
	return !mayBeDirectory(b.Source) || x.listed[b.Source] != nil || slices.ContainsFunc(x.Nodes, says)
}

// isData reports whether a source is a directory that services of the stack write to, as a whole or in part.
func (x *decider) isData(b *bind) bool {
	writes := func(w *bind) bool {
		return !w.ReadOnly && w.local.Kind != File && w.local.Kind != Other && x.overlap(b.Source, w.Source)
	}
	return b.local.Kind != File && b.local.Kind != Other &&
		(slices.ContainsFunc(x.binds, writes) || x.hasOtherWriter(b))
}

// hasOtherWriter reports whether a service that the files leave out, as for its profile, can write to what the service
// has at the mount's target.
func (x *decider) hasOtherWriter(b *bind) bool {
	old := x.deployedMount(b)
	if !isBindOf(b.Source)(old) && !slices.ContainsFunc(x.parts(b.Source), func(root string) bool {
		return isVolume(x.volumeName(root))(old)
	}) {
		return false
	}
	for name, other := range x.Deployed {
		_, writes := findMount(&other.Spec, func(m mount.Mount) bool { return !m.ReadOnly && m.Source == old.Source })
		if writes && !slices.ContainsFunc(x.Services, func(s swarm.ServiceSpec) bool { return s.Name == name }) {
			return true
		}
	}
	return false
}

// overlap reports whether two sources have data in common.
func (x *decider) overlap(a, b string) bool {
	return a == b || isBelow(a, b) && !x.isWhole(b) || isBelow(b, a) && !x.isWhole(a)
}

// isInBoundDirectory reports whether the stack mounts a directory above the source that a node has.
func (x *decider) isInBoundDirectory(b *bind) bool {
	return slices.ContainsFunc(x.binds, func(o *bind) bool {
		return isBelow(b.Source, o.Source) && !x.isWhole(o.Source) && len(x.holdersOf(o).have) > 0
	})
}

// isBoundNow reports whether a deployed service of the stack has a bind mount of the source.
func (x *decider) isBoundNow(source string) bool {
	for _, old := range x.Deployed {
		if _, ok := findMount(&old.Spec, isBindOf(source)); ok {
			return true
		}
	}
	return false
}

// wasSentEmpty reports whether the last deployment has sent an empty directory for a missing source.
func (x *decider) wasSentEmpty(b *bind) bool {
	id, _ := cluster.SentFiles(x.deployedMount(b))
	return x.deployedMount(b).Source == cluster.SentSource(emptyName, id)
}

func (x *decider) holdersOf(b *bind) (at nodesBySource) {
	for i := range x.Nodes {
		n := &x.Nodes[i]
		isOutdated := x.isOutdatedOn(n.ID, b.Source)
		lacks := isOutdated || slices.Contains(n.Missing, b.Source)
		switch {
		case !meets(b.service.Name)(n):
			if !n.Silent && !lacks {
				at.excluded = append(at.excluded, n)
			}
			continue
		case n.Silent && !isOutdated:
			at.unreachable = append(at.unreachable, n)
		case !lacks:
			at.have = append(at.have, n)
		case !n.Drained:
			at.lack = append(at.lack, n)
		}
	}
	return at
}

func (x *decider) nodesWithVolume(name string) (nodes []*api.NodeSources) {
	for i, n := range x.Nodes {
		if slices.Contains(n.Volumes, name) {
			nodes = append(nodes, &x.Nodes[i])
		}
	}
	return nodes
}

func meets(service string) func(*api.NodeSources) bool {
	return func(n *api.NodeSources) bool { return slices.Contains(n.Services, service) }
}

// names lists the first few nodes.
func names(nodes []*api.NodeSources) string {
	const maxNames = 5
	var list []string
	for _, n := range nodes {
		list = append(list, n.Name)
	}
	return humanize.FirstFew(list, maxNames)
}
