package engineapi

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestNetworkNoneStaysAlone(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	on := func(name string, targets ...string) swarm.ServiceSpec {
		spec := serviceSpec(name)
		for _, target := range targets {
			spec.TaskTemplate.Networks = append(spec.TaskTemplate.Networks,
				swarm.NetworkAttachmentConfig{Target: target})
		}
		return spec
	}
	must[swarm.ServiceCreateResponse](w, 201, "POST", "/services/create", on("alone", "none"))
	none := w.control.snapshot().NetworkNamed("none")
	if driver := none.Spec.DriverConfiguration.Name; driver != "null" {
		t.Errorf("nodes do not know the network by the driver %q", driver)
	}
	published := on("published", none.ID)
	published.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80}}}
	for _, spec := range []swarm.ServiceSpec{on("two", "host", "none"), published} {
		if a := w.do("POST", "/services/create", spec); a.status != 400 || !strings.Contains(a.body, "network none") {
			t.Errorf("%s: %+v", spec.Name, a)
		}
	}
}

func TestOverlayRefusesOptionsThatConfineABridge(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	for value, want := range map[string]int{"false": 400, "true": 201} {
		options := map[string]string{"com.docker.network.bridge.enable_icc": value}
		req := network.CreateRequest{Name: value}
		req.Driver, req.Options = "overlay", options
		if a := w.do("POST", "/networks/create", req); a.status != want {
			t.Errorf("enable_icc=%s: %+v", value, a)
		}
	}
}

func TestIPv4CannotBeTurnedOff(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	for ipv4, want := range map[bool]int{false: 400, true: 201} {
		req := network.CreateRequest{Name: fmt.Sprint(ipv4)}
		req.Driver, req.EnableIPv4 = "overlay", &ipv4
		if a := w.do("POST", "/networks/create", req); a.status != want {
			t.Errorf("--ipv4=%t: %+v", ipv4, a)
		}
	}
}

func TestDNSServersAreAddresses(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	spec := serviceSpec("web")
	spec.TaskTemplate.ContainerSpec.DNSConfig = &swarm.DNSConfig{Nameservers: []string{"192.0.2.53:53", "192.0.2.1"}}
	if a := w.do("POST", "/services/create", spec); a.status != 400 || !strings.Contains(a.body, "not an IP address") {
		t.Errorf("%+v", a)
	}

	svc, task := &cluster.Service{}, &cluster.Task{} // as an earlier version has stored them
	svc.ID, svc.Spec, svc.PreviousSpec = "WEB", spec, &spec
	task.ID, task.ServiceID, task.Spec = "TASK", svc.ID, spec.TaskTemplate
	w.control.put(t, svc, task)
	for _, path := range []string{"/services", "/services/web", "/tasks", "/tasks/TASK"} {
		if a := w.do("GET", path, nil); strings.Contains(a.body, ":53\"") || !strings.Contains(a.body, "192.0.2.1") {
			t.Errorf("%s: %+v", path, a)
		}
	}

	for _, want := range []int{2, 1} { // scaling replaces no task; the next update removes what is hidden
		seen := must[swarm.Service](w, 200, "GET", "/services/web", nil)
		seen.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(3))}
		path := fmt.Sprint("/services/web/update?version=", seen.Version.Index)
		must[swarm.ServiceUpdateResponse](w, 200, "POST", path, seen.Spec)
		got := w.control.snapshot().Service("WEB").Spec.TaskTemplate.ContainerSpec.DNSConfig.Nameservers
		if len(got) != want {
			t.Errorf("stored %v, want %d name servers", got, want)
		}
	}
}

func TestOldAPIVersionsKeepWhatConfines(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	spec := serviceSpec("web")
	c := spec.TaskTemplate.ContainerSpec
	c.CapabilityDrop, c.CapabilityAdd = []string{"ALL"}, []string{"CAP_CHOWN"}
	c.Ulimits = []*container.Ulimit{{Name: "nproc", Soft: 1, Hard: 1}}
	profile := &swarm.SeccompOpts{Mode: swarm.SeccompModeCustom, Profile: []byte("{}")}
	c.Privileges = &swarm.Privileges{NoNewPrivileges: true, Seccomp: profile}
	spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{Pids: 9}}
	must[swarm.ServiceCreateResponse](w, 201, "POST", "/v1.40/services/create", spec)
	got := w.control.snapshot().ServiceNamed("web").Spec.TaskTemplate
	c.Isolation, c.Image = got.ContainerSpec.Isolation, got.ContainerSpec.Image
	if !reflect.DeepEqual(got.ContainerSpec, c) || got.Resources.Limits.Pids != 9 {
		t.Errorf("stored %+v with %+v", got.ContainerSpec, got.Resources.Limits)
	}
	// By this, "stack deploy" knows that the leader keeps them.
	response := must[struct{ FeatureLevel cluster.FeatureLevel }](w, 200, "POST", "/miniswarm/check", api.CheckRequest{})
	if response.FeatureLevel <= cluster.BaseFeatureLevel {
		t.Errorf("the check names the feature level %d", response.FeatureLevel)
	}
}
