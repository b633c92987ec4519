package deploy

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// However ports move between services, no step asks for a port that another service still has.
func TestPortsAreReleasedBeforeTheyAreTaken(t *testing.T) {
	keys := []string{"a", "b", "c", "d"}
	for _, seed := range testseed.Range(t, 500) {
		random, ports := rand.New(rand.NewPCG(seed, 0)), uint32(seed%6)+1
		deal := func() (specs []swarm.ServiceSpec) {
			for _, key := range keys {
				name := swarm.Annotations{Name: "s_" + key}
				specs = append(specs, swarm.ServiceSpec{Annotations: name, EndpointSpec: &swarm.EndpointSpec{}})
			}
			for port := range ports {
				e := specs[random.IntN(len(keys))].EndpointSpec
				e.Ports = append(e.Ports, swarm.PortConfig{PublishedPort: port + 1})
			}
			return specs
		}
		now := make(map[string]swarm.Service)
		for _, spec := range deal() {
			now[spec.Name] = swarm.Service{Spec: spec}
		}
		d := facts{name: "s", stack: &compose.Stack{}, specs: &compose.Specs{Services: deal()}, deployed: now}
		waves := slices.Collect(slices.Chunk(keys, 1+random.IntN(len(keys))))
		// Each service waits for something of its own, which comes at a random time.
		d.stack.Depends = make(map[string][]compose.Dependency)
		for _, key := range keys {
			d.stack.Depends[key] = []compose.Dependency{{Service: key}}
		}
		met := make(map[string]bool)
		for steps := d.steps(waves); len(steps) > 0; {
			i := nextStep(steps, func(dep compose.Dependency) bool { return met[dep.Service] })
			if i < 0 && len(met) == len(keys) {
				t.Fatalf("seed %d: the steps wait for each other", seed)
			} else if i < 0 {
				met[keys[random.IntN(len(keys))]] = true
				continue
			}
			step := steps[i]
			steps = slices.Delete(steps, i, i+1)
			if step.releasesPorts && ports == 1 && len(waves) == 1 {
				t.Fatalf("seed %d: one port needs no extra step", seed)
			}
			for name, other := range now {
				for _, p := range step.spec.EndpointSpec.Ports {
					if name != step.spec.Name && slices.Contains(other.Spec.EndpointSpec.Ports, p) {
						t.Fatalf("seed %d: %s asks for port %d of %s", seed, step.spec.Name, p.PublishedPort, name)
					}
				}
			}
			now[step.spec.Name] = swarm.Service{Spec: step.spec}
		}
		for _, want := range d.specs.Services {
			if !reflect.DeepEqual(now[want.Name].Spec, want) {
				t.Fatalf("seed %d: %s does not end with its new ports", seed, want.Name)
			}
		}
	}
}

func TestAServiceWaitsOnlyForItsOwnDependencies(t *testing.T) {
	d := facts{name: "s", specs: &compose.Specs{}, stack: &compose.Stack{Depends: map[string][]compose.Dependency{
		"api": {{Service: "db"}}, "web": {{Service: "cache"}},
	}}}
	for _, key := range []string{"api", "cache", "db", "web"} {
		name := swarm.Annotations{Name: "s_" + key}
		d.specs.Services = append(d.specs.Services,
			swarm.ServiceSpec{Annotations: name, EndpointSpec: &swarm.EndpointSpec{}})
	}
	steps := d.steps([][]string{{"cache", "db"}, {"api", "web"}})[2:]
	i := nextStep(steps, func(dep compose.Dependency) bool { return dep.Service == "cache" })
	if i < 0 || steps[i].spec.Name != "s_web" {
		t.Errorf("step %d is next while only the cache is ready", i)
	}
}
