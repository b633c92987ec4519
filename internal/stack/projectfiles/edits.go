package projectfiles

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/filekind"
)

// This file decides which edits reach a volume, and warns when file changes are not deployed. A seed is the uploaded
// archive of a project directory, which fills a volume. An edit is a later change to that directory. An obstacle is a
// reason why a node cannot apply the edit, such as a conflict with files that tasks have written.

// The beginnings of the warnings about a directory.
const (
	wasEdited   = "was edited, and the edit is NOT deployed: "
	mayBeEdited = "may have an edit that is NOT deployed: "
)

// WaysOut returns the hint for an edit that cannot be applied to a volume.
func WaysOut(volume string) string {
	return "Mount data separately from source files, " +
		"or copy files with 'miniswarm service cp'. If the service only reads the directory, add :ro. " +
		"To delete what tasks have written, remove the stack and run 'miniswarm volume rm " + volume + "'"
}

// DoWithout takes a source that could not be packed out of the [Plan.Archives], if its volume exists. A program on this
// machine may be writing to the directory. It reports whether the deployment can go on.
func (p *Plan) DoWithout(source string, err error) bool {
	for _, d := range p.decisions {
		if d.Source == source && d.fate == seeded && len(p.nodesWithVolume(p.volumeOf(d))) > 0 {
			d.local.Err = err
		}
	}
	return !slices.Contains(p.Archives(), source)
}

// Identify records the id of each of the [Plan.Archives], by source. It returns the query whose response
// [Plan.HoldBackEdits] needs. If the query has no seeds, nothing was edited, and it need not be sent.
func (p *Plan) Identify(ids map[string]string) api.SourcesRequest {
	p.ids = ids
	seeds := make(map[string]string)
	for _, d := range p.decisions {
		if p.isEdited(d) {
			seeds[p.volumeOf(d)] = ids[d.root]
		}
	}
	return api.SourcesRequest{Volumes: slices.Sorted(maps.Keys(seeds)), Seeds: seeds}
}

// Listings lists the files of the edited directories, by volume. Without a listing, a node rejects an edit if any task
// has written to the volume.
func (p *Plan) Listings() map[string]api.Listing {
	listings := make(map[string]api.Listing)
	for _, d := range p.decisions {
		if !p.isEdited(d) || listings[p.volumeOf(d)] != nil {
			continue
		}
		if listing, err := List(d.root, p.Covered(d.root)...); err == nil {
			listings[p.volumeOf(d)] = listing
		}
	}
	return listings
}

// isEdited reports whether a directory's volume exists on a node, and the directory differs from the deployed seed.
func (p *Plan) isEdited(d decision) bool {
	source, ok := p.archiveOf(d)
	if d.fate != seeded || !ok || len(p.nodesWithVolume(p.volumeOf(d))) == 0 {
		return false
	}
	seed, _ := p.deployedSeed(d)
	return seed != p.ids[source]
}

// HoldBackEdits drops the edits that cannot be applied. The affected services keep their deployed seeds, so that their
// tasks are not replaced needlessly.
func (p *Plan) HoldBackEdits(response api.SourcesResponse) {
	p.heldBack, p.checks = make(map[string]string), make(map[string]api.EditCheck)
	for _, d := range p.decisions {
		if !p.isEdited(d) {
			continue
		}
		name := p.volumeOf(d)
		if p.checks[name] = combinedCheck(name, response.Nodes); p.changesNothing(d) {
			continue
		}
		if why := cmp.Or(obstacle(name, response.Nodes), p.leftOutUser(name)); why != "" {
			p.heldBack[name] = why
		}
	}
}

// combinedCheck sums up what the nodes with a volume say about its edit.
func combinedCheck(volume string, nodes []api.NodeSources) (sum api.EditCheck) {
	isFirst := true
	for _, n := range nodes {
		if !slices.Contains(n.Volumes, volume) {
			continue
		}
		check := n.Edits[volume]
		if isFirst {
			sum.SameAs, isFirst = check.SameAs, false
		}
		if check.SameAs != sum.SameAs || check.Obstacle != "" {
			sum.SameAs = ""
		}
		sum.Written = sum.Written || check.Written
		sum.Authored = slices.Compact(slices.Sorted(slices.Values(append(sum.Authored, check.Authored...))))
		for _, file := range check.Withheld {
			if !slices.Contains(sum.Withheld, file) {
				sum.Withheld = append(sum.Withheld, file)
			}
		}
	}
	return sum
}

// changesNothing reports whether an edit would replace tasks without changing a file, as when only caches differ.
func (p *Plan) changesNothing(d decision) bool {
	seed, _ := p.deployedSeed(d)
	return seed != "" && p.checks[p.volumeOf(d)].SameAs == seed
}

// obstacle returns why an edit cannot be applied to a volume, or "". An unreachable node blocks the edit only if no
// other node accepts it. Otherwise that node checks the edit itself when it returns.
func obstacle(volume string, nodes []api.NodeSources) (why string) {
	arrives := false
	for _, n := range nodes {
		switch text, responded := n.Obstacles[volume]; {
		case !slices.Contains(n.Volumes, volume):
		case text != "":
			return fmt.Sprintf(wasEdited+"volume %s on %s keeps its files, because %s. %s",
				volume, n.Name, text, WaysOut(volume))
		case responded:
			arrives = true
		case n.Silent:
			why = fmt.Sprintf(mayBeEdited+"%s has volume %s, and is not responding or too old; "+
				"deploy when 'miniswarm doctor' no longer names it",
				n.Name, volume)
		default:
			return fmt.Sprintf(mayBeEdited+"%s does not report whether a task has changed volume %s; "+
				"upgrade miniswarm there and on the managers, and deploy again. %s", n.Name, volume, WaysOut(volume))
		}
	}
	if arrives {
		return ""
	}
	return why
}

// leftOutUser returns a warning if a service outside this deployment also mounts the volume. That service would undo
// the edit at its next start, because it keeps the old seed.
func (p *Plan) leftOutUser(volume string) string {
	for _, name := range slices.Sorted(maps.Keys(p.Deployed)) {
		old := p.Deployed[name]
		if _, mounts := findMount(&old.Spec, isVolume(volume)); mounts && !p.Prunes &&
			!slices.ContainsFunc(p.Services, func(s swarm.ServiceSpec) bool { return s.Name == name }) {
			return fmt.Sprintf(mayBeEdited+"service %s also has volume %s, and is not in this deployment; "+
				"activate its profile, or remove it with --prune", name, volume)
		}
	}
	return ""
}

// notDeployed returns a warning if the edit of a mount's directory does not arrive.
func (p *Plan) notDeployed(d decision) string {
	if len(d.edits) > 0 {
		return p.outdatedEdits(d)
	}
	if d.fate != seeded {
		return ""
	}
	if d.root != d.Source {
		if d.local.Kind != Directory || slices.ContainsFunc(p.binds, func(b *bind) bool { return b.Source == d.root }) {
			return ""
		}
		return mayBeEdited + "edits come with the directory " + p.relative(d.root) + ", which no service mounts"
	}
	if seed, _ := p.deployedSeed(d); seed != "" && d.local.Err != nil {
		return mayBeEdited + "it cannot be sent: " + d.local.Err.Error()
	}
	name := p.volumeOf(d)
	if files := p.checks[name].Authored; len(files) > 0 && p.heldBack[name] == "" {
		return fmt.Sprintf("has changes that are NOT deployed (%s), because a task has changed these files too: merge "+
			"both versions in your directory, and copy the result with 'miniswarm service cp'", FileList(files))
	}
	if files := p.checks[name].Withheld; len(files) > 0 && p.heldBack[name] == "" {
		return fmt.Sprintf("has changes that are NOT deployed (%s): tasks have written to volume %s, so no file is "+
			"deleted and no data is copied; use 'miniswarm service exec' or 'miniswarm service cp'",
			FileList(files), name)
	}
	return p.heldBack[name]
}

// withholdsAuthored reports whether what [Plan.notDeployed] names includes a person's work. Otherwise only the local
// copy of the data differs.
func (p *Plan) withholdsAuthored(d decision) bool {
	if len(d.edits) > 0 {
		mayBeOlder := p.mayUpload(d) && d.local.Err == nil
		return !mayBeOlder && slices.ContainsFunc(d.edits, filekind.IsAuthored)
	}
	name := p.volumeOf(d)
	if check := p.checks[name]; check.Written || p.heldBack[name] == "" {
		return len(check.Authored) > 0
	}
	// No node has compared the files, so any of them may be the edited one.
	listing, _ := List(d.root, p.Covered(d.root)...)
	return slices.ContainsFunc(slices.Collect(maps.Keys(listing)), filekind.IsAuthored)
}

// FileList names the first few files.
func FileList(files []string) string {
	const maxNames = 3
	if len(files) > maxNames {
		return strings.Join(files[:maxNames], ", ") + " and more"
	}
	return strings.Join(files, ", ")
}

// Withheld returns the edits that the deployment leaves out.
func (p *Plan) Withheld() (edits []cluster.WithheldEdit) {
	for _, d := range p.decisions {
		name, files := p.volumeOf(d), p.checks[p.volumeOf(d)].Withheld
		if d.isOutdated {
			name, files = p.directoryVolumeName(d.Source), d.editedFiles()
		}
		isListed := slices.ContainsFunc(edits, func(w cluster.WithheldEdit) bool { return w.Volume == name })
		if !isListed && p.notDeployed(d) != "" {
			edits = append(edits, cluster.WithheldEdit{Volume: name, Directory: p.shown(d.bind), Files: files})
		}
	}
	return edits
}

// Edited returns the existing volumes to which the deployment brings another version of their directory.
func (p *Plan) Edited() (volumes []string) {
	for _, d := range p.decisions {
		if p.isEdited(d) {
			volumes = append(volumes, p.volumeOf(d))
		}
	}
	return volumes
}

// Seeded returns the services that bring a directory to an existing volume, and those directories by volume.
func (p *Plan) Seeded() (services []string, directories map[string]string) {
	directories = make(map[string]string)
	for _, d := range p.decisions {
		if d.fate == seeded && d.exists {
			services, directories[p.volumeOf(d)] = append(services, d.service.Name), p.relative(d.root)
		}
	}
	return slices.Compact(services), directories
}

// ownCopyNote continues a sentence about a writable directory of the project that a node has too.
func (p *Plan) ownCopyNote(d decision) string {
	hasFiles := d.local.Kind == Directory && !d.local.Placeholders
	if d.fate != stays || !hasFiles || !p.isData(d.bind) {
		return ""
	}
	return "; edits made on another machine are not deployed"
}
