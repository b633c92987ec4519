package projectfiles

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file applies the decisions of decide.go to the service specs. A bind mount is either left as it is, sent
// (replaced by uploaded files), created (replaced by a volume for a directory that the node creates), or seeded
// (replaced by a volume that is filled from an uploaded archive, its seed).

// emptyName is the name of the files that are sent for a missing directory. No other source has it: see PlainName.
const emptyName = "-empty"

// Plan says what becomes of the bind mounts of a project.
type Plan struct {
	decider
	decisions []decision
	// pins has the nodes that services must run on, by the names of the services.
	pins map[string]*api.NodeSources
	// ids has the ids of the archives, by source.
	ids map[string]string
	// heldBack says why the changes to a local directory are not deployed, by the name of its volume.
	heldBack map[string]string
	// checks has what the nodes say about those edits, by volume.
	checks map[string]api.EditCheck
	// examined has the sizes and digests of host paths, by node id and path.
	examined map[string]map[string]api.PathFacts
}

// nestVolumes makes a new volume a part of the volume of a directory above it, so that services share what they would
// share on one machine. It then refuses the volumes whose content cannot be sent.
func (p *Plan) nestVolumes() {
	for i := range p.decisions {
		d := &p.decisions[i]
		for _, o := range p.decisions {
			if d.fate == seeded && !d.exists && o.fate == seeded && isBelow(d.root, o.root) && !p.isWhole(o.root) {
				d.root = o.root
			}
		}
	}
	for i := range p.decisions {
		if d := &p.decisions[i]; d.fate == seeded && !d.exists && d.root == d.Source && d.local.Err != nil {
			d.refuse("cannot be sent: %v; if no task writes to it, add :ro, or else bring it to a node with "+
				"'tar -C %s -c . | miniswarm volume import %s NODE -i -'", d.local.Err, quote(d.Source), p.volumeOf(*d))
		}
	}
}

// quote returns a path as a word for a shell within the quotes of a message.
func quote(path string) string {
	if strings.ContainsAny(path, " ()&;") {
		return `"` + path + `"`
	}
	return path
}

// volumeOf returns the name of the volume of a mount that is created or seeded.
func (p *Plan) volumeOf(d decision) string {
	if d.fate == created {
		return p.directoryVolumeName(d.Source)
	}
	return p.volumeName(d.root)
}

// Archives returns the sources that the cluster must keep, as [Pack] takes them.
func (p *Plan) Archives() (sources []string) {
	for _, d := range p.decisions {
		if source, ok := p.archiveOf(d); ok && !slices.Contains(sources, source) {
			sources = append(sources, source)
		}
	}
	return sources
}

func (p *Plan) archiveOf(d decision) (source string, ok bool) {
	switch d.fate {
	case sent:
		if d.local.Kind == Missing {
			return "", true
		}
		return d.Source, true
	case seeded:
		_, isDeployed := p.deployedSeed(d)
		isFilled := len(p.nodesWithVolume(p.volumeOf(d))) > 0
		if isDeployed && (p.heldBack[p.volumeOf(d)] != "" || p.changesNothing(d)) {
			return "", false
		}
		// An empty directory is no edit: Compose and Git leave one wherever the project's data is not.
		return d.root, slices.ContainsFunc(p.binds, func(b *bind) bool {
			isEmpty := b.local.Kind == EmptyDirectory || b.local.Placeholders
			return b.Source == d.root && b.local.Err == nil && (isEmpty && !isFilled || !isEmpty && b.local.Kind == Directory)
		})
	}
	return "", false
}

// deployedSeed returns the id of the volume's seed in the deployed stack, if any. A seed is the uploaded archive that
// fills a volume.
func (p *Plan) deployedSeed(d decision) (id string, ok bool) {
	m, ok := p.deployedVolume(d.service, p.volumeOf(d))
	if id, _ = cluster.Seed(m); slices.Contains(p.LostImages, id) {
		return "", false
	}
	return id, ok
}

// IsDeployed reports whether a mount of the stack has the files with that id now.
func (p *Plan) IsDeployed(id string) bool {
	return slices.ContainsFunc(p.binds, func(b *bind) bool {
		return slices.Contains(cluster.StoredImages(&p.deployed(b.service).TaskTemplate), id)
	})
}

// Apply changes the project's services. ids has the id of each of the [Plan.Archives].
func (p *Plan) Apply(ids map[string]string) {
	generated := p.Placement().Generated
	for _, d := range p.decisions {
		m := &d.service.TaskTemplate.ContainerSpec.Mounts[d.index]
		source, hasArchive := p.archiveOf(d)
		switch d.fate {
		case sent:
			name := hostdata.PlainName(path.Base(p.relative(source)))
			if source == "" {
				name = emptyName
			}
			m.Source, m.BindOptions = cluster.SentSource(name, ids[source]), nil
			continue
		case created:
			m.VolumeOptions = p.directoryOptions(d)
		case seeded:
			seed, _ := p.deployedSeed(d)
			if hasArchive {
				seed = ids[source]
			}
			m.VolumeOptions = p.seedOptions(d, seed)
		default:
			continue
		}
		m.Type, m.Source, m.BindOptions = mount.TypeVolume, p.volumeOf(d), nil
	}
	for i := range p.Services {
		s := &p.Services[i]
		p.labelHostData(s)
		if constraint := generated[s.Name]; constraint != "" {
			if s.TaskTemplate.Placement == nil {
				s.TaskTemplate.Placement = &swarm.Placement{}
			}
			s.TaskTemplate.Placement.Constraints = append(slices.Clone(constraintsOf(s)), constraint)
		}
	}
	for _, d := range slices.Backward(p.decisions) { // so that the other indexes stay valid
		if c := d.service.TaskTemplate.ContainerSpec; d.fate == skipped {
			c.Mounts = slices.Delete(c.Mounts, d.index, d.index+1)
		}
	}
}

// directoryOptions describes a volume that only mounts a directory. Unlike a bind mount, it is reported by its node, so
// the replica stays on that node.
func (p *Plan) directoryOptions(d decision) *mount.VolumeOptions {
	return &mount.VolumeOptions{
		NoCopy: true, Labels: map[string]string{cluster.LabelStack: p.Stack, cluster.LabelCreateFolder: "true"},
		DriverConfig: &mount.Driver{
			Name: "local", Options: map[string]string{"type": "none", "o": "bind", "device": d.Source},
		},
	}
}

// mayLackAccess reports whether the node must check that root can use a volume with the image's owner. A deployed mount
// stays as it is, because a change would replace its tasks.
func (p *Plan) mayLackAccess(d decision) bool {
	if old := p.deployedMount(d.bind); isVolume(p.volumeOf(d))(old) {
		return cluster.IsProjectMount(old)
	}
	return len(d.service.TaskTemplate.ContainerSpec.CapabilityDrop) > 0 && !d.ReadOnly
}

// seedOptions describes a volume. Without a seed it is an ordinary one, which gets its owner from the image.
func (p *Plan) seedOptions(d decision, seed string) *mount.VolumeOptions {
	o := &mount.VolumeOptions{Labels: map[string]string{cluster.LabelStack: p.Stack}}
	if o.Subpath = strings.TrimPrefix(d.Source[len(d.root):], "/"); seed != "" || o.Subpath != "" {
		o.NoCopy, o.Labels[cluster.LabelSeed] = true, seed
	} else if p.mayLackAccess(d) {
		o.Labels[cluster.LabelSeed] = ""
	}
	return o
}
