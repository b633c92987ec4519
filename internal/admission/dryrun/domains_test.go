package dryrun

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// Each step is made in the world that the steps before have left.
func TestDomains(t *testing.T) {
	publish := func(port uint32, protocol swarm.PortConfigProtocol) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			s.EndpointSpec = &swarm.EndpointSpec{
				Ports: []swarm.PortConfig{{PublishedPort: port, TargetPort: 8000, Protocol: protocol}},
			}
		}
	}
	on := func(name string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: name}} }
	}
	publishBoth := func(s *swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{
			{Protocol: "tcp", PublishedPort: 443, TargetPort: 8443}, {Protocol: "tcp", PublishedPort: 80, TargetPort: 8000},
		}}
	}
	job := func(s *swarm.ServiceSpec) { s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}} }
	w := simulate.New(simulate.Options{})
	if err := w.Join(simulate.Machine{}); err != nil {
		t.Fatal(err)
	}
	inside := network.CreateRequest{Name: "inside"}
	inside.Driver, inside.Internal = "overlay", true
	if err := ApplyTo(w, &Request{Networks: []network.CreateRequest{inside}}); err != nil {
		t.Fatal(err)
	}
	const rollback = "ROLLBACK"
	for _, step := range []struct {
		service, domains string
		edit             func(*swarm.ServiceSpec)
		starts           int // -1 for a refusal
		says             string
	}{
		{"old", "", publishBoth, 1, ""},
		{"old", "old.test:80", publishBoth, -1, "as in '--publish-rm 8000 --publish-rm 8443 --domain NAME:8000'"},
		{"old", "", publish(80, "tcp"), 1, ""},
		{"web", "a.test:80", nil, -1, "but service old publishes 80"},
		{"old", "old.test:80", publish(80, "tcp"), -1, "port 80 cannot be published beside a domain"},
		{"old", "old.test:80", publish(80, "tcp"), -1, "as in '--publish-rm 8000 --domain NAME:8000'"},
		{"old", "old.test", nil, -1, "write it as old.test:8000"},
		{"old", "old.test:80", publish(8080, "tcp"), 1, "every node opens ports 80 and 443"},
		{"web", "", publish(443, "tcp"), -1, "needs 80 and 443 for service old"},
		{"web", "", publish(443, "udp"), 1, ""},
		{"web", "a.test", publish(443, "udp"), -1, "the image exposes none"},
		{"web", "A.test.:80", publish(443, "udp"), 0,
			"https://a.test routes to port 80, with a certificate from the cluster's"},
		{"api", "", nil, 1, ""},
		{"api", "https://a.test/", nil, -1, "the domain a.test belongs to service web"},
		{"api", "*.test", nil, -1, "wildcard"},
		{"api", "a.test/api:80", nil, 1, "https://a.test/api routes"},
		{"api", "api.example.com:81", nil, 0, "no certificate is ordered for api.example.com"},
		{"api", "", nil, 0, "https://api.example.com no longer routes"},
		{"new", "api.example.com:80", on("inside"), 1, "all networks of service new are internal"},
		{"api", rollback, nil, -1, "belongs to service new"},
		{"new", "", on("inside"), 0, "keep the connection to the outside"},
		{"api", "again.test:80", nil, 0, "https://again.test routes"},
		{"api", "again.test:443", nil, 0, "https://again.test routes to port 443 from now on"},
		{"api", "shop.lan:80", nil, 0, "use a name that ends in .internal"},
		{"job", "job.test", job, -1, "a job cannot have a domain"},
		{"host", "host.test", on("host"), -1, "the proxy cannot reach it there"},
	} {
		req := Service{Rollback: step.domains == rollback}
		req.Spec.Name, req.Spec.Labels = step.service, map[string]string{cluster.LabelDomain: step.domains}
		req.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "app:1"}
		if old := w.Snapshot().ServiceNamed(step.service); old != nil {
			if req.ID = old.ID; req.Rollback {
				req.Spec = old.Spec
			}
		}
		if step.edit != nil {
			step.edit(&req.Spec)
		}
		if err := specs.Normalize(&req.Spec, "1.51"); err != nil {
			t.Fatal(err)
		}
		sim, starts, text := In(w), -1, ""
		if err := sim.Apply(&Request{Services: []Service{req}}); err != nil {
			text = err.Error()
		} else {
			response := sim.Run(func() bool { return true })
			starts, text = len(response.Services[0].Start), strings.Join(response.Services[0].Notes, "\n")
		}
		if starts != step.starts || !strings.Contains(text, step.says) {
			t.Fatalf("%s with %q starts %d tasks and says %q; want %d and %q", step.service, step.domains, starts, text,
				step.starts, step.says)
		}
	}
}
