package engineapi

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/access/routes"
)

func TestDiscoveryGetsOnlyItsLists(t *testing.T) {
	leader := withAllRoutes(t, http.NotFound)
	svc := aService("svc1", "web", 1)
	svc.Spec.Labels = map[string]string{
		"db.password": "hunter2", "traefik.http.services.web.loadbalancer.passhostheader": "for-traefik",
	}
	c := svc.Spec.TaskTemplate.ContainerSpec
	c.Env, c.Args = []string{"A=hunter2"}, []string{"hunter2"}
	leader.control.put(t, svc, aNode("node2", "vm2"), aTask("t1", svc, 1, "node2", "running"))

	for name, node := range map[string]*world{"leader": leader, "follower": follower(t, leader)} {
		tool := *node
		tool.api, tool.http = nil, directClient(node.api.Discovery())
		var served []string
		for route := range routes.Table {
			method, path := requestFor(route, "node2")
			a := tool.do(method, "/v1.44"+path, nil)
			if a.status != http.StatusForbidden {
				served = append(served, method+" "+path+" "+http.StatusText(a.status))
			}
			if strings.Contains(a.body, "hunter2") {
				t.Errorf("%s: %s has a secret: %s", name, route, a.body)
			}
		}
		slices.Sort(served)
		want := []string{"GET /_ping OK", "GET /networks OK", "GET /nodes OK", "GET /nodes/node2 OK", "GET /services OK",
			"GET /tasks OK", "GET /version OK"}
		if !slices.Equal(served, want) {
			t.Errorf("%s serves %q", name, served)
		}
		if a := tool.do("HEAD", "/_ping", nil); a.status != http.StatusOK {
			t.Errorf("%s: HEAD /_ping: %d", name, a.status)
		}
		if a := tool.do("GET", "/services", nil); !strings.Contains(a.body, "for-traefik") {
			t.Errorf("%s hides a label that Traefik needs: %s", name, a.body)
		}
	}
	if got := svc.Spec.Labels["db.password"]; got != "hunter2" {
		t.Errorf("the stored label is %q now", got)
	}
}
