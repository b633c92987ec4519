package deploy

import (
	"maps"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

// renamed lists the services that the files have renamed under their new names, so that they are updated instead of
// being pruned and created. See [specs.Renames].
func (f *facts) renamed() (deployed map[string]swarm.Service, oldNames map[string]string) {
	if !f.Prune {
		return f.deployed, nil
	}
	var before []swarm.ServiceSpec
	for _, svc := range f.deployed {
		before = append(before, svc.Spec)
	}
	deployed, oldNames = maps.Clone(f.deployed), specs.Renames(before, f.specs.Services)
	for name, oldName := range oldNames {
		svc := deployed[oldName]
		svc.Spec.Name = name
		deployed[name] = svc
		delete(deployed, oldName)
	}
	return deployed, oldNames
}

// warnOfRenames names the services that are renamed, and warns of domains that move without a rename.
func (p *planner) warnOfRenames() {
	for _, spec := range p.specs.Services {
		if oldName, isRenamed := p.oldNames[spec.Name]; isRenamed {
			p.warn("Service %s has the domain of %s, so that service is renamed and updated.",
				spec.Name, oldName)
		}
		for _, old := range p.plan.removed {
			if specs.ShareDomain(&old.Spec, &spec) {
				p.warn("Service %s is removed first, so its domain is down until %s is ready.",
					old.Spec.Name, spec.Name)
			}
		}
	}
}
