package stack

import (
	"cmp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/compose"
)

// deployStep creates or updates one service.
type deployStep struct {
	spec swarm.ServiceSpec
	// after has the conditions to wait for.
	after []compose.Dependency
	// follows has the names of the services whose earlier steps must be done, because they free ports.
	follows []string
	// releasesPorts is set if spec is the deployed one without ports that another service takes.
	releasesPorts bool
}

// steps returns the order of a deployment. A service that gives up a published port comes before the service that takes
// it. If it cannot, because two services swap ports or because of depends_on, an extra step only releases the port.
func (d *deployment) steps(waves [][]string) (steps []deployStep) {
	specs := make(map[string]swarm.ServiceSpec)
	held := make(map[string][]swarm.PortConfig) // by the key of a service that is not yet updated
	holders := make(map[uint32][]string)        // by published port
	for _, spec := range d.specs.Services {
		key := d.key(spec.Name)
		specs[key], held[key] = spec, cmp.Or(d.deployed[spec.Name].Spec.EndpointSpec, &swarm.EndpointSpec{}).Ports
		for _, p := range held[key] {
			holders[p.PublishedPort] = append(holders[p.PublishedPort], key)
		}
	}
	delete(holders, 0)
	ready := make(map[string]bool) // the services of the wave that are not yet begun
	var add func(key string)
	add = func(key string) {
		if !ready[key] {
			return
		}
		delete(ready, key)
		wanted := specs[key].EndpointSpec.Ports
		step := deployStep{spec: specs[key], after: d.stack.Depends[key]}
		for _, p := range wanted {
			for _, other := range holders[p.PublishedPort] {
				step.follows = append(step.follows, specs[other].Name)
				if other == key || !conflicts(held[other], p) || conflicts(specs[other].EndpointSpec.Ports, p) {
					continue // the check names a port that both services want
				}
				if add(other); held[other] == nil {
					continue
				}
				isWanted := func(p swarm.PortConfig) bool { return conflicts(wanted, p) }
				held[other] = slices.DeleteFunc(slices.Clone(held[other]), isWanted)
				spec := d.deployed[specs[other].Name].Spec
				spec.EndpointSpec = &swarm.EndpointSpec{Mode: spec.EndpointSpec.Mode, Ports: held[other]}
				steps = append(steps, deployStep{spec: spec, after: step.after, releasesPorts: true})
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
