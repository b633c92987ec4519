package deploy

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file determines the startup order of a stack's services, from depends_on and from the ports and domains that
// move between services.

// deployStep creates or updates one service.
type deployStep struct {
	spec swarm.ServiceSpec
	// after has the conditions to wait for.
	after []compose.Dependency
	// follows has the names of the services whose earlier steps must be done, because they free ports or domains.
	follows []string
	// releasesPorts is set if spec is the deployed one without the ports and domains that another service takes.
	releasesPorts bool

	// old is the deployed service, or zero. planService sets it and the following fields.
	old       swarm.Service
	isRenamed bool
	// resolvesImage is set if the registry is asked for the image's digest.
	resolvesImage bool
}

// steps returns the order of a deployment. waves has the Compose keys of the services in the order of depends_on. A
// service that gives up a claim (a published port or a domain) comes before the service that takes it. If it cannot,
// because two services swap them or because of depends_on, an extra step only releases the port or the domain.
func (f *facts) steps(waves [][]string) (steps []deployStep) {
	specs := make(map[string]swarm.ServiceSpec)
	held := make(map[string]swarm.ServiceSpec) // by the key of a service that is not yet updated
	holders := make(map[string][]string)       // by the key of a claim
	for _, spec := range f.specs.Services {
		key := f.key(spec.Name)
		specs[key], held[key] = spec, f.deployed[spec.Name].Spec
		own, _ := claimsOf(held[key]).keys()
		for _, claim := range own {
			holders[claim] = append(holders[claim], key)
		}
	}
	ready := make(map[string]bool) // the services of the wave that are not yet begun
	stores := f.deployedStores()
	var add func(key string)
	add = func(key string) {
		if !ready[key] {
			return
		}
		delete(ready, key)
		wanted := claimsOf(specs[key])
		step := deployStep{spec: specs[key], after: f.dependencies(key, stores)}
		_, rivals := wanted.keys()
		for _, claim := range rivals {
			for _, other := range holders[claim] {
				step.follows = append(step.follows, specs[other].Name)
				if other == key || !wanted.clashes(held[other]) || wanted.clashes(specs[other]) {
					continue // the check names what both services want
				}
				if add(other); wanted.clashes(held[other]) {
					held[other] = wanted.takenFrom(held[other])
					release := deployStep{spec: held[other], after: step.after, releasesPorts: true}
					if mode := specs[other].Mode.Replicated; mode != nil && mode.Replicas == nil {
						release.spec.Mode = specs[other].Mode // the leader would take the count for the file's
					}
					steps = append(steps, release)
				}
			}
		}
		delete(held, key)
		steps = append(steps, step)
	}
	for _, wave := range waves {
		for _, key := range wave {
			ready[key] = true
		}
		for _, key := range wave {
			add(key)
		}
	}
	return steps
}

// deployedStores returns the replicated stores: groups of services that replicate data, and so stop one at a time.
func (f *facts) deployedStores() members.Stores {
	var services []*cluster.Service
	for _, svc := range f.deployed {
		services = append(services, &cluster.Service{Service: svc})
	}
	return members.Find(slices.Values(services))
}

// dependencies returns the conditions of depends_on that a service waits for.
func (f *facts) dependencies(key string, stores members.Stores) []compose.Dependency {
	svc := &cluster.Service{Service: f.deployed[compose.ServiceName(f.name, key)]}
	return slices.DeleteFunc(slices.Clone(f.stack.Depends[key]), func(dep compose.Dependency) bool {
		return stores.SkipsDependency(svc, f.deployed[compose.ServiceName(f.name, dep.Service)].ID)
	})
}

// nextStep returns the index of the first of the remaining steps that need not wait, or -1.
func nextStep(steps []deployStep, isMet func(compose.Dependency) bool) int {
	waiting := make(map[string]bool) // the services of the steps before
	for i, step := range steps {
		if !waiting[step.spec.Name] && !slices.ContainsFunc(step.follows, func(s string) bool { return waiting[s] }) &&
			!slices.ContainsFunc(step.after, func(dep compose.Dependency) bool { return !isMet(dep) }) {
			return i
		}
		waiting[step.spec.Name] = true
	}
	return -1
}

// conflicts reports whether a service with these ports keeps another from publishing p.
func conflicts(ports []swarm.PortConfig, p swarm.PortConfig) bool {
	const host = swarm.PortConfigPublishModeHost
	lower := func(p swarm.PortConfig) swarm.PortConfig {
		p.Protocol = swarm.PortConfigProtocol(strings.ToLower(string(p.Protocol)))
		return p
	}
	return slices.ContainsFunc(ports, func(q swarm.PortConfig) bool {
		return (q.PublishMode != host || p.PublishMode != host) && cluster.PortsOverlap(lower(q), lower(p))
	})
}

func (p *planner) noteDetachedOrder() {
	if p.Detach && len(p.stack.Depends) > 0 && !p.DryRun {
		p.addNote(note{text: "Because of --detach, the services are created in the order of depends_on, " +
			"without waiting for its conditions."})
	}
}
