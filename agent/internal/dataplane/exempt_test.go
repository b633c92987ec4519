package dataplane

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

func TestOnlyASharedNetworkExemptsFromIsolation(t *testing.T) {
	task := func(service, addr string, networks ...string) *cluster.Task {
		task := &cluster.Task{}
		task.ServiceID = service
		for _, id := range networks {
			a := swarm.NetworkAttachment{Network: swarm.Network{ID: id}, Addresses: []string{"10.0.9.9/24"}}
			if a.Network.Spec.Ingress = id == "ingress"; id == "ingress" {
				a.Addresses = []string{addr + "/24"}
			}
			task.NetworksAttachments = append(task.NetworksAttachments, a)
		}
		return task
	}
	got := exempt([]*cluster.Task{
		task("api", "10.0.0.1", "a", "ingress"), task("web", "10.0.0.2", "ingress", "b", "a"),
		task("stranger", "10.0.0.3", "ingress", "c"), task("alone", "10.0.0.4", "ingress"), task("worker", "", "a"),
	})
	api, web := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	want := []plan.Loop{{Src: web, Dst: api}, {Src: api, Dst: web}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
