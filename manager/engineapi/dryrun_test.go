package engineapi

import (
	"context"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

// A dry run shows which tasks would start and stop, where and why, and stores nothing.
func TestDryRun(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	svc := aService("svc1", "web", 2)
	svc.Spec.TaskTemplate.ContainerSpec.Isolation = "default" // as the API stores it
	w.control.put(t, aNode("node1", "vm1"), aNode("node2", "vm2"), svc)
	w.control.orchestrate(t)
	index := w.control.snapshot().Index()
	plan := func(req dryrun.Request) dryrun.Response {
		t.Helper()
		a := must[dryrun.Response](w, 200, "POST", "/miniswarm/plan", req)
		if !a.Settled {
			t.Errorf("the dry run does not end: %s", a.Text)
		}
		return a
	}
	has := func(a dryrun.Response, texts ...string) {
		t.Helper()
		for _, text := range texts {
			if !strings.Contains(a.Text, text) {
				t.Errorf("%q is not in:\n%s", text, a.Text)
			}
		}
	}

	present := func() swarm.ServiceSpec { return *copySpec(t, w.control.snapshot().Service("svc1").Spec) }
	up := present()
	*up.Mode.Replicated.Replicas = 5
	a := plan(dryrun.Request{Services: []dryrun.Service{{ID: "svc1", Spec: up}}})
	if s := a.Services[0]; s.Action != "update" || s.Keep != 2 || len(s.Start) != 3 || len(s.Stop) != 0 {
		t.Errorf("scale up: %+v", s)
	}
	has(a, "~ Mode.Replicated.Replicas: 2 -> 5", "start  web.3 on vm", ": to spread 3 new tasks evenly over 2 nodes",
		"2 tasks unchanged")

	down := present()
	*down.Mode.Replicated.Replicas = 1
	if s := plan(dryrun.Request{Services: []dryrun.Service{{ID: "web", Spec: down}}}).Services[0]; s.Keep != 1 ||
		len(s.Stop) != 1 ||
		s.Stop[0].Node == "" {
		t.Errorf("scale down: %+v", s)
	}

	twice := plan(dryrun.Request{Services: []dryrun.Service{{ID: "web", Spec: down}, {ID: "web", Spec: up}}})
	if has(twice, "Replicas: 2 -> 5"); len(twice.Services) != 1 {
		t.Errorf("a service that is updated twice needs one plan:\n%s", twice.Text)
	}

	newer := present()
	newer.TaskTemplate.ContainerSpec.OomScoreAdj = 123
	for version, isKnown := range map[string]bool{"/v1.41": false, "/v1.46": true} {
		req := dryrun.Request{Services: []dryrun.Service{{ID: "web", Spec: newer}}}
		text := must[dryrun.Response](w, 200, "POST", version+"/miniswarm/plan", req).Text
		if strings.Contains(text, "OomScoreAdj") != isKnown {
			t.Errorf("OomScoreAdj with %s:\n%s", version, text)
		}
	}

	image := present()
	image.TaskTemplate.ContainerSpec.Image = "web:2"
	a = plan(dryrun.Request{Services: []dryrun.Service{{ID: "svc1", Spec: image}}})
	if s := a.Services[0]; len(s.Start) != 2 || len(s.Stop) != 2 || s.Keep != 0 {
		t.Errorf("update: %+v", s)
	}
	has(a, "TaskTemplate.ContainerSpec.Image", "-> web:2")
	if got, want := moves(a), "stop web.1, start web.1, stop web.2, start web.2"; got != want {
		t.Errorf("an update goes %s", got)
	}
	image.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, Order: swarm.UpdateOrderStartFirst}
	a = plan(dryrun.Request{Services: []dryrun.Service{{ID: "svc1", Spec: image}}})
	if got, want := moves(a), "start web.1, stop web.1, start web.2, stop web.2"; got != want {
		t.Errorf("an update that starts first goes %s", got)
	}

	if s := plan(dryrun.Request{Services: []dryrun.Service{{ID: "svc1",
		Spec: present()}}}).Services[0]; s.Action != "none" ||
		s.Keep != 2 ||
		len(s.Start)+len(s.Stop) > 0 {
		t.Errorf("no change: %+v", s)
	}

	big := aService("", "big", 1).Spec
	big.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 1 << 50}}
	big.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "back"}}
	a = plan(
		dryrun.Request{
			Networks: []network.CreateRequest{{Name: "back", CreateOptions: network.CreateOptions{Driver: "overlay"}}},
			Services: []dryrun.Service{{Spec: big}},
		},
	)
	has(a, "network back would be created", "service big would be created",
		"1 task would have to wait, because no node can run more:", "not on vm1: needs 1024 TiB of memory, 2 GiB free")

	if s := plan(dryrun.Request{Remove: []string{"web"}}).Services[0]; s.Action != "remove" || len(s.Stop) != 2 {
		t.Errorf("remove: %+v", s)
	}
	w.refused("POST", "/miniswarm/plan", dryrun.Request{Remove: []string{"nothing"}}, 404, "service nothing not found")
	many := aService("", "many", specs.MaxReplicas).Spec
	w.refused("POST", "/miniswarm/plan", dryrun.Request{Services: []dryrun.Service{{Spec: many}}}, 503,
		"a dry run is limited to 500000 tasks in the whole cluster; this one would have 1000002")
	if now := w.control.snapshot(); now.Index() != index || now.ServiceNamed("big") != nil ||
		now.Len(cluster.KindService) != 1 {
		t.Error("the dry run changed the cluster")
	}
}

// A dry run ends when its client is gone.
func TestDryRunEndsWithItsRequest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aNode("node1", "vm1"))
	ctx, leave := context.WithCancel(t.Context())
	leave()
	r := httptest.NewRequestWithContext(ctx, "POST", "/miniswarm/plan", nil)
	if err := takesJSON(w.api.dryRun)(w.control, httptest.NewRecorder(), r); !errors.Is(err, context.Canceled) ||
		!strings.Contains(err.Error(), "after 1 step:") {
		t.Errorf("it ended with %v", err)
	}
	r = httptest.NewRequestWithContext(ctx, "POST", "/miniswarm/plan/nodes", nil)
	err := takesJSON(w.api.dryRunNodes)(w.control, httptest.NewRecorder(), r)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the dry run of nodes ended with %v", err)
	}
}

// A dry run that times out does not suggest that it has changed something.
func TestDryRunTimesOut(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.mu.Lock()
	w.control.readErr = context.DeadlineExceeded
	w.control.mu.Unlock()
	for _, path := range []string{"/miniswarm/plan", "/miniswarm/plan/nodes"} {
		w.refused("POST", path, "{}", 500, "the dry run did not finish in time, and nothing was changed; "+
			"try a smaller change, or check the managers with 'miniswarm doctor'")
	}
}

// moves returns the starts and stops of a dry run, in order.
func moves(a dryrun.Response) string {
	var out []string
	for line := range strings.Lines(a.Text) {
		if f := strings.Fields(line); len(f) > 2 && (f[0] == "stop" || f[0] == "start") {
			out = append(out, f[0]+" "+f[1])
		}
	}
	return strings.Join(out, ", ")
}

func copySpec(t *testing.T, spec swarm.ServiceSpec) *swarm.ServiceSpec {
	t.Helper()
	r := *spec.Mode.Replicated
	n := *r.Replicas
	r.Replicas = &n
	spec.Mode.Replicated = &r
	c := *spec.TaskTemplate.ContainerSpec
	spec.TaskTemplate.ContainerSpec = &c
	return &spec
}
