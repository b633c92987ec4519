package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file guards against deploying to the wrong stack.

// signs are indications that the Compose files belong to another project than the deployed stack, as after using the
// wrong stack name or directory. Each has ordinary causes too, so one alone is only reported.
type signs struct {
	// lacking has the stack's services that the deployment does not have.
	lacking []string
	// handovers has a sentence for each volume that an image of another name would get.
	handovers []string
	// moved is set if such an image would get the volume at another path.
	moved bool
}

func findSigns(deployed map[string]swarm.Service, specs []swarm.ServiceSpec) (s signs) {
	lacking := maps.Clone(deployed)
	for _, spec := range specs {
		old := deployed[spec.Name].Spec
		delete(lacking, spec.Name)
		was, is := old.TaskTemplate.ContainerSpec, spec.TaskTemplate.ContainerSpec
		name := imageName(is.Image)
		if was == nil || name == imageName(was.Image) || name == imageName(old.Labels[compose.LabelImage]) {
			continue
		}
		for _, m := range is.Mounts {
			same := func(o mount.Mount) bool { return o.Type == m.Type && o.Source == m.Source }
			if m.Type != mount.TypeVolume || m.Source == "" || m.ReadOnly || !slices.ContainsFunc(was.Mounts, same) {
				continue
			}
			text := fmt.Sprintf("Service %s changes its image from %s to %s, which gets the data in volume %s",
				spec.Name, imageName(was.Image), name, m.Source)
			if !slices.ContainsFunc(was.Mounts, func(o mount.Mount) bool { return same(o) && o.Target == m.Target }) {
				s.moved, text = true, text+" at another path"
			}
			s.handovers = append(s.handovers, text+".")
		}
	}
	s.lacking = slices.Sorted(maps.Keys(lacking))
	return s
}

// imageName returns "postgres" for any tag of any registry's postgres.
func imageName(ref string) string { return path.Base(imageref.Repository(ref)) }

// checkProject names the signs of another project. It refuses if data is at stake and a second sign agrees.
func (p *planner) checkProject() {
	if err := p.checkDirectory(); err != nil {
		p.refuse(err)
		return
	}
	s := findSigns(p.deployed, p.declared)
	lines := s.handovers
	if len(s.lacking) > 0 {
		fate := "They are kept; to remove them, add --prune."
		if p.Prune {
			fate = "--prune removes them."
		}
		lines = append(lines, fmt.Sprintf("Stack %s has services that are not in this deployment: %s. %s",
			p.name, strings.Join(s.lacking, ", "), fate))
	}
	if len(s.handovers) == 0 || len(s.lacking) == 0 && !s.moved || p.Force {
		if onlyKeeps := len(s.handovers) == 0 && len(s.lacking) > 0 && !p.Prune; onlyKeeps {
			p.addNote(note{text: lines[0]})
		} else {
			p.plan.warnings = append(p.plan.warnings, lines...)
		}
		return
	}
	if len(s.lacking) > 0 { // advice to prune is wrong for a stack that may be another's
		lines[len(lines)-1] = "The files do not define its services " + strings.Join(s.lacking, ", ") + "."
	}
	err := advice.Add(fmt.Errorf("the files appear to belong to a different project than stack %s", p.name),
		"%s\n"+
			"Check the stack's name, the directory and the env file. If they are right, add "+
			"--force.", strings.Join(lines, "\n"))
	p.refuse(err)
}

// directoryMark begins the digest of the project's path. The history carries it among the digests of the notes.
const directoryMark = "p"

// compareDirectory compares the project's path with that of the last deployment, and records it for the next.
func (d *deployment) compareDirectory(history api.Stack) {
	known := history.Notes
	own := directoryMark + digestOf(d.projectDir(), "")[len(directoryMark):]
	isOther := func(digest string) bool { return strings.HasPrefix(digest, directoryMark) && digest != own }
	d.hasOtherDirectory = slices.ContainsFunc(known, isOther)
	// A first digest could raise the cluster's feature level, which an unchanged deployment must not do.
	hasSucceeded := func(r api.Release) bool { return r.State == cluster.ReleaseSucceeded }
	if len(known) > 0 || !slices.ContainsFunc(history.Releases, hasSucceeded) {
		d.release.notes.add(own)
	}
}

// checkDirectory refuses a project that has only its directory's name in common with the stack.
func (p *planner) checkDirectory() error {
	if !p.hasOtherDirectory || !compose.IsNamedAfterDir(p.stack) || p.Force {
		return nil
	}
	var deployed []swarm.ServiceSpec
	for _, svc := range p.deployed {
		deployed = append(deployed, svc.Spec)
	}
	was, is := entryPoints(deployed), entryPoints(p.declared)
	if len(was) == 0 || len(is) == 0 || slices.ContainsFunc(is, func(e string) bool { return slices.Contains(was, e) }) {
		return nil
	}
	return advice.Add(fmt.Errorf("stack %s was deployed from another directory, and appears to be a different "+
		"project: it has %s, but these files have %s", p.name, shortList(was), shortList(is)),
		"They would replace its services and get its volumes, because a stack is named after its directory by default.\n"+
			"Give this project its own name, with 'name:' in the file or as the command's argument. "+
			"If it is the same project, use the name %s.", p.name)
}

// entryPoints returns the domains and published ports of services.
func entryPoints(services []swarm.ServiceSpec) (all []string) {
	for _, spec := range services {
		for _, d := range domain.Of(&spec) {
			all = append(all, d.URL())
		}
		for _, p := range cmp.Or(spec.EndpointSpec, &swarm.EndpointSpec{}).Ports {
			if p.PublishedPort != 0 {
				all = append(all, fmt.Sprintf("port %d/%s", p.PublishedPort, cluster.Transport(p)))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// checkClaims refuses domains and ports that are taken, before images are built and pushed under a name that may be
// wrong. All other problems may depend on the images, and are left to the check that follows.
func (d *deployment) checkClaims(ctx context.Context) error {
	_ = d.checkWithLeader(ctx)
	var errs []error
	for _, p := range d.problems {
		e := &apierror.Error{Message: p.Message, Code: p.Code}
		if apierror.DomainInUse.Caused(e) || apierror.PortInUse.Caused(e) || apierror.HostPortInUse.Caused(e) {
			errs = append(errs, d.locate(p))
		}
	}
	return errors.Join(errs...)
}
