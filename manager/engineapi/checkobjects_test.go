package engineapi

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestCheckOfBindSources(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aNode("node1", "vm1"), aNode("node2", "vm2"), aNode("node3", "silent"))
	w.control.agents = make(map[string]func() net.Conn)
	for id, missing := range map[string]string{"node1": `["/some","/none","/srv/new"]`, "node2": `["/none"]`} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, missing)
		}))
		t.Cleanup(agent.Close)
		w.control.agents[id] = func() net.Conn {
			conn, _ := net.Dial("tcp", agent.Listener.Addr().String())
			return conn
		}
	}
	binding := func(name, source, host string) swarm.ServiceSpec {
		spec := serviceSpec(name)
		spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Source: source, Target: "/data"}}
		spec.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{
			{SecretName: "new", File: &swarm.SecretReferenceFileTarget{Name: "new"}},
		}
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname" + host}}
		return spec
	}
	index := w.control.snapshot().Index()
	for _, c := range []struct {
		source, host, says string
		warning            bool
	}{
		{"/none", "!=silent", "exists on no node that may run the service (vm1, vm2)", false},
		{"/none", "!=other", "is missing on vm1, vm2", true},
		{"/some", "!=silent", "is missing on vm1,", true},
		{"/some", "==vm1", "exists on no node", false},
		{"/some", "==vm2", "", false},
		{"/none", "==other", "", false},
		{"/srv/new", "==vm1", "exists on no node", true},
	} {
		services := []swarm.ServiceSpec{binding("setup", "/srv", "==vm1"), binding("web", c.source, c.host)}
		got := must[api.CheckResponse](
			w, 200, "POST", "/miniswarm/check", api.CheckRequest{Services: services}).Problems
		if len(got) != min(len(c.says), 1) ||
			len(got) > 0 && (!strings.Contains(got[0].Message, c.says) || got[0].Warning != c.warning) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
	if w.control.snapshot().Index() != index {
		t.Error("a check has changed the cluster")
	}
}

func TestCheckLetsAPortMove(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ingress := &cluster.Network{}
	ingress.ID, ingress.Spec.Name, ingress.Spec.Ingress = "net1", "ingress", true
	ports := swarm.EndpointSpec{Ports: []swarm.PortConfig{
		{Protocol: "tcp", PublishMode: "ingress", PublishedPort: 80, TargetPort: 80},
	}}
	old, next := aService("svc1", "old", 1), serviceSpec("next")
	old.Spec.EndpointSpec, next.EndpointSpec = &ports, &ports
	old.Endpoint = swarm.Endpoint{Spec: ports, Ports: ports.Ports}
	w.control.put(t, ingress, old)
	for want, services := range [][]swarm.ServiceSpec{{serviceSpec("old"), next}, {next}} {
		got := must[api.CheckResponse](
			w, 200, "POST", "/miniswarm/check", api.CheckRequest{Services: services}).Problems
		if len(got) != want {
			t.Errorf("got %+v, want %d problems", got, want)
		}
	}
}

func TestCheckTakesAStackThatIsLargerThanOtherRequests(t *testing.T) {
	t.Parallel()
	var req api.CheckRequest
	for _, name := range strings.Fields("a b c d e f g h i not.valid") {
		spec := serviceSpec(name)
		spec.Labels = map[string]string{"text": strings.Repeat("x", 450_000)}
		req.Services = append(req.Services, spec)
	}
	got := must[api.CheckResponse](newWorld(t), 200, "POST", "/miniswarm/check", req).Problems
	if len(got) != 1 || got[0].Name != "not.valid" {
		t.Errorf("got %+v", got)
	}
}
