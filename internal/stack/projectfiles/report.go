package projectfiles

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/stack/grouping"
)

// This file builds the messages in which 'stack deploy' tells the user what becomes of each bind mount. The fates, from
// decide.go, are: stays (unchanged), sent (uploaded), created (a directory that the node creates), seeded (a volume
// filled with the project's files), skipped and refused. An edit is a later change to a seeded directory.

// Level says how much a [Line] matters.
type Level int

// The levels. A deployment must not go on after a Refusal.
const (
	// Repeated is an Outcome that needs no action, and that an earlier deployment has told.
	Repeated Level = iota
	Outcome
	// Note holds for as long as the mount stays the same, and a Warning is about this deployment.
	Note
	Warning
	Refusal
)

// Line is a sentence about the mount of a service at a target.
type Line struct {
	Service, Target string
	Level           Level
	// Source is the subject of the sentence, and Text the rest.
	Source, Text string
	// InTable is set if the table of the services says the same.
	InTable bool
}

// Lines says what becomes of each mount. It leaves out ordinary bind mounts of the nodes' paths.
func (p *Plan) Lines() (lines []Line) {
	for _, d := range p.decisions {
		addLine := func(level Level, text string, inTable bool) {
			lines = append(lines, Line{d.service.Name, d.Target, level, p.shown(d.bind), text, inTable})
		}
		add := func(level Level, text string) { addLine(level, text, false) }
		if d.fate == refused {
			add(Refusal, d.why)
			continue
		}
		if text := p.outcome(d); text != "" {
			addLine(p.levelOfOutcome(d), text, p.isInTable(d))
		}
		if text := p.backupLine(d); text != "" {
			addLine(Outcome, text, true)
		}
		if d.fate == sent && !d.ReadOnly && d.local.Kind != Missing {
			addLine(Note, "is writable: each replica keeps its own writes in a volume, which moves and is backed up; "+
				"if no task writes to it, add :ro", true)
		}
		for _, text := range p.notes(d) {
			add(Note, text)
		}
		if why := p.notDeployed(d); why != "" && p.withholdsAuthored(d) {
			add(Refusal, why)
		} else if why != "" {
			add(Warning, why)
		}
		for _, text := range p.warnings(d) {
			add(Warning, text)
		}
	}
	return lines
}

// isInTable reports whether a mount's outcome only says what and where it is, and nothing about edits or missing data.
func (p *Plan) isInTable(d decision) bool {
	switch d.fate {
	case sent:
		return d.local.Kind != Missing
	case seeded:
		isLost := d.exists && p.where(d) == ""
		startsEmpty := !d.exists && d.local.Kind == Missing
		return !isLost && !startsEmpty && !p.isEdited(d) && d.local.Err == nil
	case stays:
		isPinned := d.node != nil && !d.node.Drained
		return isPinned && !d.isOutdated && p.ownCopyNote(d) == ""
	}
	return d.fate == created && d.exists
}

func (p *Plan) levelOfOutcome(d decision) Level {
	old, isSame := p.deployedMount(d.bind), false
	switch d.fate {
	case sent:
		source, _ := p.archiveOf(d)
		id, _ := cluster.SentFiles(old)
		isSame = id == p.ids[source] && old.ReadOnly == d.ReadOnly
	case created, seeded:
		isSame = isVolume(p.volumeOf(d))(old) && p.where(d) != "" && !p.isEdited(d) && d.local.Err == nil
	case skipped:
		return Note
	case stays:
		if d.isOutdated {
			return Outcome
		}
		if d.node == nil {
			return Note
		}
		isSame = isBindOf(d.Source)(old) && !d.node.Drained && pinOf(p.deployed(d.service), d.service) == d.node.ID
	}
	if isSame {
		return Repeated
	}
	return Outcome
}

func (p *Plan) shown(b *bind) string {
	if b.relative {
		return p.relative(b.Source)
	}
	return b.Source
}

func (p *Plan) outcome(d decision) string {
	switch size := humanize.Bytes(d.local.Bytes); {
	case d.fate == skipped:
		return "is not mounted, because it does not exist on " + names(p.holdersOf(d.bind).lack) +
			"; to set the time zone, mount /etc/localtime or set TZ"
	case d.fate == sent && d.local.Kind == Missing:
		return "does not exist, so the service gets an empty directory"
	case d.fate == sent:
		return "is uploaded (" + size + ")"
	case d.fate == created && d.exists:
		return "is a directory" + p.where(d) + ", and pins its replica as volume " + p.volumeOf(d)
	case d.fate == created:
		return "is created on the service's node, and pins its replica as volume " + p.volumeOf(d)
	case d.fate == seeded:
		return p.volumeOutcome(d)
	case d.isOutdated:
		return "has moved to " + p.currentNode(d) + ", so the copy on this machine is not used"
	case d.node != nil && d.node.Drained:
		return "is on " + d.node.Name + ", so the service waits while that node is drained"
	case d.node != nil:
		return "is on " + d.node.Name + ", so the service runs there" + p.ownCopyNote(d)
	case d.relative && d.why == "" && len(p.holdersOf(d.bind).have) > 0:
		text := "stays a bind mount, relative to " + p.Dir + " on the nodes"
		if p.isContent(d) {
			text += ": their own copies are used, and changes do not roll out; to send yours, add --send-files"
		}
		return text + p.ownCopyNote(d)
	}
	return ""
}

// isContent reports whether a source has local files that could be uploaded in place of the nodes' own.
func (p *Plan) isContent(d decision) bool {
	hasFiles := d.local.Kind == File || d.local.Kind == Directory
	return hasFiles && !p.isData(d.bind) && !p.pinsGroup(d)
}

func (p *Plan) volumeOutcome(d decision) string {
	name := p.volumeOf(d)
	switch {
	case d.root != d.Source:
		return "is a part of volume " + name + p.where(d)
	case p.isEdited(d) && p.heldBack[name] == "" && p.checks[name].Written:
		return "is volume " + name + p.where(d) + ", which gets your edits and keeps what tasks have written"
	case p.isEdited(d) && p.heldBack[name] == "":
		return "is volume " + name + p.where(d) +
			", which is updated to match your directory (other files in the volume are deleted)"
	case p.where(d) != "" && d.local.Err != nil:
		return "is volume " + name + p.where(d) + "; edits are not deployed, because " + d.local.Err.Error()
	case p.where(d) != "":
		return "is volume " + name + p.where(d)
	case d.exists:
		return "is volume " + name + ", which no node has now"
	case d.local.Kind == Directory:
		return fmt.Sprintf("becomes volume %s, with a copy of the directory (%s); if no task writes to it, add :ro",
			name, humanize.Bytes(d.local.Bytes))
	}
	return "becomes the new volume " + name
}

func (p *Plan) where(d decision) string {
	if nodes := p.nodesWithVolume(p.volumeOf(d)); len(nodes) > 0 {
		return " on " + names(nodes)
	}
	return ""
}

// notes returns the lasting limits of a mount.
func (p *Plan) notes(d decision) (texts []string) {
	at := p.holdersOf(d.bind)
	if d.entry != nil && p.needsConstraint(d) {
		texts = append(texts, fmt.Sprintf("pins the service with a constraint; before a move or after a recovery, run "+
			"'miniswarm service update --constraint-rm %s %s'", pinPrefix+d.node.ID, d.service.Name))
	}
	if d.fate == stays && !d.isOutdated {
		if d.why != "" {
			texts = append(texts, "stays a bind mount: "+d.why)
		} else if len(at.lack) > 0 && len(at.have) > 0 && p.isContent(d) && d.local.Err == nil {
			texts = append(texts, "was deployed as a bind mount; to send it to all nodes, add --send-files")
		}
	}
	return texts
}

// warnings returns what the service will not see, although it would on one machine or did before.
func (p *Plan) warnings(d decision) (texts []string) {
	at, old := p.holdersOf(d.bind), p.deployedMount(d.bind)
	isVolume := d.fate == created || d.fate == seeded
	if d.node != nil && len(at.unreachable) > 0 && pinOf(p.deployed(d.service), d.service) != d.node.ID {
		texts = append(texts, "may also be on "+names(at.unreachable)+", which is not responding; that data is not used")
	}
	switch written := p.writtenPath(d.bind); {
	case old.Type == mount.TypeVolume && old.Source != "" && (!isVolume || old.Source != p.volumeOf(d)):
		texts = append(texts, "replaces volume "+old.Source+", whose data stays where it is")
	case old.Type == mount.TypeBind && written != "" && (d.fate != stays || d.ofProject && written != d.Source):
		texts = append(texts, "replaces "+written+", whose data stays where it is")
	}
	if !isVolume || d.exists {
		return texts
	}
	if d.outside != Missing {
		texts = append(texts, "on this machine is not sent, because it is not in the project's directory")
	}
	if len(at.excluded) > 0 {
		texts = append(texts, "is also on "+names(at.excluded)+", which the constraints exclude; that data is not used")
	}
	if p.isSpread(d) && len(at.lack) > 1 {
		texts = append(texts, "is not shared between nodes: each node with a replica has its own")
	}
	if i := slices.IndexFunc(p.decisions, func(o decision) bool {
		return d.fate == seeded && isBelow(o.Source, d.Source) && !o.ReadOnly && o.fate != sent && o.root != d.root
	}); i >= 0 {
		texts = append(texts, "does not show what is written to "+p.shown(p.decisions[i].bind))
	}
	return texts
}

// isSpread reports whether a service has several replicas that nothing keeps on one node.
func (p *Plan) isSpread(d decision) bool {
	isShared := slices.ContainsFunc(p.binds, func(b *bind) bool {
		return b.service != d.service && p.overlap(b.Source, d.Source)
	})
	formsGroup := grouping.MayJoin(d.service) && (isShared || cluster.HasDomain(d.service.Labels))
	return (replicas(d.service) > 1 || isGlobal(d.service)) && p.pins[d.service.Name] == nil && !formsGroup
}
