package projectfiles

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/stack/grouping"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file handles sources that have moved to another node, or were recovered there. The project's directory then has
// an outdated copy, which must not be used, but in which people still edit files.

// movedRoot returns the path with which a source has moved, "" if it has not.
func (x *decider) movedRoot(source string) string {
	for _, dir := range hostdata.Enclosing(source) {
		if len(x.Moves[x.directoryVolumeName(dir)]) > 0 {
			return dir
		}
	}
	return ""
}

func (x *decider) movesOf(source string) []cluster.OutdatedVolume {
	return x.Moves[x.directoryVolumeName(x.movedRoot(source))]
}

// isOutdatedOn reports whether a source has moved away from a node.
func (x *decider) isOutdatedOn(node, source string) bool {
	return len(x.Moves) > 0 &&
		slices.ContainsFunc(x.movesOf(source), func(o cluster.OutdatedVolume) bool { return o.Node == node })
}

// currentCopies returns the nodes to which a source has moved, if they have it and may run the service.
func (x *decider) currentCopies(b *bind) []*api.NodeSources {
	moves := x.movesOf(b.Source)
	return slices.DeleteFunc(x.holdersOf(b).have, func(n *api.NodeSources) bool {
		return !slices.ContainsFunc(moves, func(o cluster.OutdatedVolume) bool { return o.MovedTo == n.ID })
	})
}

// movedPart returns a path below a new mount's source that is outdated on a node, "" if there is none.
func (x *decider) movedPart(b *bind) string {
	for _, part := range slices.Sorted(maps.Keys(x.listed)) {
		isOutdated := func(n *api.NodeSources) bool { return x.isOutdatedOn(n.ID, part) }
		if isBelow(part, b.Source) && slices.ContainsFunc(x.holdersOf(b).have, isOutdated) {
			return part
		}
	}
	return ""
}

// isWritten reports whether a service of the stack can write to a file or directory.
func (x *decider) isWritten(b *bind) bool {
	return x.isData(b) || slices.ContainsFunc(x.binds, func(w *bind) bool {
		return !w.ReadOnly && pathname.Within(b.Source, w.Source) && x.overlap(b.Source, w.Source)
	})
}

// decideMoved decides for a new mount of written data that has moved.
func (x *decider) decideMoved(b *bind) decision {
	nodes := x.currentCopies(b)
	switch {
	case len(nodes) == 0:
		return refuse("has moved with volume %s, and its new node is unavailable, does not meet the constraints, "+
			"or lacks the path; find that node with 'miniswarm volume ls', and repair it or create the path there; "+
			"if it is lost, use 'miniswarm volume import'",
			x.directoryVolumeName(x.movedRoot(b.Source)))
	case len(nodes) == 1 && x.isData(b) && grouping.MayJoin(b.service):
		return decision{node: nodes[0]}
	}
	return decision{}
}

// outdatedSince returns when this machine's copy of a source stopped being the current one.
func (p *Plan) outdatedSince(d decision) (since time.Time, isOutdated bool) {
	_, wasSent := cluster.SentFiles(p.deployedMount(d.bind))
	isUndecided := d.fate == stays || d.fate == created || d.fate == sent && !wasSent && !p.SendAlways
	hasFiles := d.local.Kind == File || d.local.Kind == Directory && !d.local.Placeholders
	moves := p.movesOf(d.Source)
	if !isUndecided || d.ofProject && !hasFiles || len(moves) == 0 {
		return since, false
	}
	id, isCopy := FileID(d.Source), d.ofProject // on a machine that is no node, other paths have unrelated files
	for _, n := range p.Nodes {
		if id != "" && n.Facts[d.Source].ID == id { // the command runs on that node
			isCopy = true
			moves = slices.DeleteFunc(slices.Clone(moves), func(o cluster.OutdatedVolume) bool { return o.Node != n.ID })
		}
	}
	if !isCopy || len(moves) == 0 {
		return since, false
	}
	return slices.MinFunc(moves, func(a, b cluster.OutdatedVolume) int { return a.Since.Compare(b.Since) }).Since, true
}

// mayUpload reports whether an outdated copy may replace the current one.
func (p *Plan) mayUpload(d decision) bool {
	return d.ofProject && d.fate != created && !p.isWritten(d.bind)
}

// Examine measures new host data, and looks for edits in outdated copies. Only those cases make it ask the nodes.
func (p *Plan) Examine(ask func(api.SourcesRequest) (api.SourcesResponse, error)) error {
	var q api.SourcesRequest
	for i := range p.decisions {
		d := &p.decisions[i]
		if d.entry != nil && p.listed[d.entry.Path] == nil {
			q.Measure = append(q.Measure, d.entry.Path)
		}
		var since time.Time
		if since, d.isOutdated = p.outdatedSince(*d); !d.isOutdated {
			continue
		}
		if d.edits = modifiedSince(d.Source, since, p.mayUpload(*d)); !p.mayUpload(*d) {
			q.Digest = append(q.Digest, d.edits...)
		} else {
			q.Digest, q.Measure = append(q.Digest, d.Source), append(q.Measure, d.Source)
		}
	}
	if q.Paths = slices.Concat(q.Measure, q.Digest); len(q.Paths) == 0 {
		return nil
	}
	response, err := ask(q)
	if err != nil {
		return err
	}
	p.examined = make(map[string]map[string]api.PathFacts)
	for _, n := range response.Nodes {
		p.examined[n.ID] = n.Facts
	}
	for i := range p.decisions {
		if d := &p.decisions[i]; d.isOutdated {
			p.compare(d)
		}
	}
	p.listHostData()
	return nil
}

// compare uploads an edited read-only source, and otherwise leaves in d.edits what is not deployed.
func (p *Plan) compare(d *decision) {
	nodes := p.currentCopies(d.bind)
	current := func(path string) string {
		if len(nodes) == 0 {
			return ""
		}
		return p.examined[nodes[0].ID][path].Digest
	}
	isSame := func(path string) bool { return current(path) != "" && current(path) == TreeDigest(path) }
	switch {
	case !p.mayUpload(*d):
		d.edits = slices.DeleteFunc(d.edits, isSame)
	case isSame(d.Source):
		d.edits = nil
	case len(d.edits) > 0 && d.local.Err == nil:
		d.fate, d.edits = sent, nil
	case current(d.Source) != "": // the edit may have been made on the node
		d.fate, d.edits = stays, []string{d.Source}
	case d.fate == sent:
		d.refuse("has moved to a node that cannot provide it now, and this machine's copy may be outdated; " +
			"to use that copy, add --send-files")
	}
}

// editedFiles returns the edits of an outdated directory, relative to it.
func (d decision) editedFiles() (files []string) {
	for _, path := range d.edits {
		if file, ok := strings.CutPrefix(path, d.Source+"/"); ok {
			files = append(files, file)
		}
	}
	return files
}

func (p *Plan) currentNode(d decision) string {
	return cmp.Or(names(p.currentCopies(d.bind)), "another node")
}

// outdatedEdits returns the warning about d.edits.
func (p *Plan) outdatedEdits(d decision) string {
	if p.mayUpload(d) && d.local.Err == nil {
		return fmt.Sprintf(mayBeEdited+"it has moved to %s, where it differs, perhaps because it was edited there; "+
			"to use this machine's version, add --send-files", p.currentNode(d))
	}
	text := "has changes that are NOT deployed"
	if files := d.editedFiles(); len(files) > 0 {
		text += " (" + FileList(files) + ")"
	}
	text += fmt.Sprintf(": it has moved to %s, so copy them to %s there", p.currentNode(d), d.Source)
	if !d.ReadOnly && d.ofProject {
		text += "; if no task writes to it, add :ro"
	}
	return text
}
