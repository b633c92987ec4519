package deploy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
)

// A replicated store is a group of services, its members, that replicate data among themselves and so must stop one at
// a time.

// noteStores names the replicated stores that are new or have other members now. A dry run names all.
func (p *planner) noteStores() {
	var before []swarm.ServiceSpec
	for _, spec := range p.specs.Services {
		if svc, exists := p.deployed[spec.Name]; exists && !p.DryRun {
			before = append(before, svc.Spec)
		}
	}
	known := storeNotes(before)
	isKnown := func(note string) bool { return slices.Contains(known, note) }
	p.plan.table.below = slices.DeleteFunc(storeNotes(p.specs.Services), isKnown)
}

// storeNotes describes the stores that the user may not expect: detected ones, and those of a mistyped name.
func storeNotes(specs []swarm.ServiceSpec) (notes []string) {
	var services []*cluster.Service
	for _, spec := range specs {
		spec.Mode = cmp.Or(spec.Mode, swarm.ServiceMode{Replicated: &swarm.ReplicatedService{}})
		services = append(services, &cluster.Service{Service: swarm.Service{ID: spec.Name, Spec: spec}})
	}
	stores := members.Find(slices.Values(services))
	for _, s := range services {
		switch store, name := stores[s.ID], members.Declared(&s.Spec); {
		case len(store) == 0 || store[0] != s.ID:
		case name == "":
			notes = append(notes, fmt.Sprintf("Detected a replicated store, whose members stop one at a time: %s. "+
				"The label %s overrides this.", strings.Join(store, ", "), cluster.LabelStore))
		case len(store) == 1:
			notes = append(notes, fmt.Sprintf("%s is the only member of the store %q. Any peers need the same name.",
				s.ID, name))
		}
	}
	return notes
}

// serviceToRepair returns the service that is to blame for the failed rollout of the named one.
func serviceToRepair(name string, err error) string {
	return cmp.Or(statuscode.BlockingMember(err.Error()), name)
}
