package deploy

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// A stack has either domains or a proxy of its own on 80 and 443. No step from one such stack to another is refused.
func TestDomainsAreReleasedBeforeTheyAreTaken(t *testing.T) {
	keys := []string{"a", "b", "c"}
	for _, seed := range testseed.Range(t, 300) {
		random := rand.New(rand.NewPCG(seed, 0))
		deal := func() (specs []swarm.ServiceSpec) {
			for _, key := range keys {
				name := swarm.Annotations{Name: "s_" + key, Labels: map[string]string{}}
				specs = append(specs, swarm.ServiceSpec{Annotations: name, EndpointSpec: &swarm.EndpointSpec{}})
			}
			if random.IntN(3) == 0 {
				specs[random.IntN(len(keys))].EndpointSpec.Ports = []swarm.PortConfig{{PublishedPort: 443}}
				return specs
			}
			for _, forms := range [][]string{{"x.test", "X.test:80"}, {"x.test/api", "x.test/api/"}, {"y.test", ""}} {
				specs[random.IntN(len(keys))].Labels[cluster.LabelDomain] += " " + forms[random.IntN(2)]
			}
			return specs
		}
		now := make(map[string]swarm.Service)
		for _, spec := range deal() {
			now[spec.Name] = swarm.Service{Spec: spec}
		}
		d := facts{name: "s", stack: &compose.Stack{}, specs: &compose.Specs{Services: deal()}, deployed: now}
		for _, step := range d.steps(slices.Collect(slices.Chunk(keys, 1+random.IntN(len(keys))))) {
			now[step.spec.Name] = swarm.Service{Spec: step.spec}
			var routes []cluster.Domain
			published := 0
			for _, svc := range now {
				published += len(svc.Spec.EndpointSpec.Ports)
				for _, have := range domain.Of(&svc.Spec) {
					if slices.ContainsFunc(routes, have.SameRoute) {
						t.Fatalf("seed %d: two services have %s", seed, have)
					}
					routes = append(routes, have)
				}
			}
			if published > 1 || published > 0 && len(routes) > 0 {
				t.Fatalf("seed %d: port 443 is wanted twice", seed)
			}
		}
		for _, want := range d.specs.Services {
			if !reflect.DeepEqual(now[want.Name].Spec, want) {
				t.Fatalf("seed %d: %s does not end with its new domains", seed, want.Name)
			}
		}
	}
}
