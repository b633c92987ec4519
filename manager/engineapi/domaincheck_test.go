package engineapi

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// withTakenPort is a cluster in which a program has port 80 on two nodes.
type withTakenPort struct {
	Manager
	snap *cluster.Snapshot
}

func (c withTakenPort) Stale() (*cluster.Snapshot, time.Duration, bool) { return c.snap, 0, true }

func (withTakenPort) CheckProxies(context.Context) (all, takenPorts []api.ServiceWarning) {
	for _, node := range []string{"vm1", "vm2"} {
		all = append(all, api.ServiceWarning{Nodes: []string{node}, Message: "port 80 is in use by nginx"})
	}
	return all, all
}

func (withTakenPort) FailingDomains(context.Context) []string { return nil }

func TestCertificateSecretsOfAServiceInAStack(t *testing.T) {
	w := newWorld(t)
	spec, secret := serviceSpec("web"), &cluster.Secret{}
	spec.Labels["com.docker.stack.namespace"], spec.Labels[settings.DomainCertificate.Label] = "s", "tls"
	secret.ID, secret.Spec.Name = "secret1", "tls"
	req := dryrun.Request{Services: []dryrun.Service{{Spec: spec}}}
	w.control.put(t, aCluster()...)
	contains(t, w.do("POST", "/miniswarm/plan", req).message(), "there is no secret tls")
	req.Secrets = []dryrun.Object{{ID: "planned", Name: "s_tls"}}
	must[dryrun.Response](w, http.StatusOK, "POST", "/miniswarm/plan", req)

	svc := &cluster.Service{}
	svc.ID, svc.Spec = "service1", spec
	w.control.put(t, svc, secret)
	contains(t, w.do("DELETE", "/secrets/tls", nil).body, "in use by the following service: web", "--domain-certificate")
}

func TestATakenPortRefusesOnlyTheFirstDomain(t *testing.T) {
	var spec swarm.ServiceSpec
	spec.Labels = map[string]string{cluster.LabelDomain: "a.test"}
	served, ending := &cluster.Service{}, &cluster.Task{}
	served.ID, served.Spec = "s", spec
	ending.ID, ending.Endpoint = "t", &swarm.Endpoint{Ports: []swarm.PortConfig{{PublishedPort: 80}}}
	ending.Status.State = swarm.TaskStateRunning
	state := cluster.NewState()
	err := checkProxyPorts(t.Context(), withTakenPort{snap: state.Snapshot()}, spec)
	if err == nil || !strings.Contains(err.Error(), "on vm1 port 80 is in use by nginx; a port is also taken on vm2") {
		t.Errorf("the first domain: %v", err)
	}
	for name, o := range map[string]cluster.Object{"another domain": served, "a replica that gives up port 80": ending} {
		state := cluster.NewState()
		state.Restore(o)
		if err := checkProxyPorts(t.Context(), withTakenPort{snap: state.Snapshot()}, spec); err != nil {
			t.Errorf("beside %s: %v", name, err)
		}
	}
}
