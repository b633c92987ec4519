package dataplane

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

func TestOnlyASharedNetworkExemptsFromARestriction(t *testing.T) {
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
	in := plan.Input{
		Proxied: []plan.Proxied{{ServiceID: "api", Guarded: true}, {ServiceID: "bound", Guarded: true}, {ServiceID: "web"}},
		Ports:   []plan.PublishedPort{{ServiceID: "bound", Addr: netip.MustParseAddr("127.0.0.1")}},
	}
	got := exempt(onlyRestricted(&in), []*cluster.Task{
		task("api", "10.0.0.1", "a", "ingress"), task("web", "10.0.0.2", "ingress", "b", "a"),
		task("bound", "10.0.0.3", "ingress", "b"), task("worker", "", "a"),
	})
	want := []plan.Loop{{Src: netip.MustParseAddr("10.0.0.2"), Dst: netip.MustParseAddr("10.0.0.1")}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
