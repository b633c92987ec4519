package agent

import (
	"net/netip"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/names"
)

func TestDNSClients(t *testing.T) {
	attached := func(id, addr string, internal, ingress bool) swarm.NetworkAttachment {
		n := swarm.Network{ID: id}
		n.Spec.Internal, n.Spec.Ingress = internal, ingress
		return swarm.NetworkAttachment{Network: n, Addresses: []string{addr}}
	}
	task := func(dns string, nets ...swarm.NetworkAttachment) *cluster.Task {
		k := &cluster.Task{}
		k.NetworksAttachments, k.Spec.ContainerSpec = nets, &swarm.ContainerSpec{}
		if dns != "" {
			k.Spec.ContainerSpec.DNSConfig = &swarm.DNSConfig{Nameservers: []string{dns}}
		}
		return k
	}
	addr := netip.MustParseAddr
	got := map[netip.Addr]names.Client{}
	for _, k := range []*cluster.Task{
		task("192.0.2.53", attached("i", "10.0.0.11/24", false, true), attached("f", "10.0.1.11/24", false, false),
			attached("b", "10.0.2.11/24", true, false)),
		task("", attached("b", "10.0.2.12/24", true, false)),
		task("", attached("i", "10.0.0.13/24", false, true), attached("b", "10.0.2.13/24", true, false)),
		task("", attached("i", "10.0.0.14/24", false, true)),
	} {
		addClient(got, k)
	}
	both := names.Client{Networks: []string{"f", "b"}, Upstreams: []netip.Addr{addr("192.0.2.53")}}
	want := map[netip.Addr]names.Client{
		addr("10.0.1.11"): both, addr("10.0.2.11"): both,
		addr("10.0.2.12"): {Networks: []string{"b"}, Confined: true},
		addr("10.0.2.13"): {Networks: []string{"b"}},
	}
	if d := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{})); d != "" {
		t.Errorf("clients (-want +got):\n%s", d)
	}
}

// A task that waits for an address must not change what the container with that address resolves.
func TestDNSClientWithInheritedAddress(t *testing.T) {
	w := newWorker(workerParts{})
	for _, state := range []swarm.TaskState{swarm.TaskStateReady, swarm.TaskStateRunning} {
		task := &cluster.Task{}
		task.DesiredState = state
		task.NetworksAttachments = []swarm.NetworkAttachment{
			{Network: swarm.Network{ID: "shared"}, Addresses: []string{"10.0.1.4/24"}},
			{Network: swarm.Network{ID: string(state)}},
		}
		w.tasks[string(state)] = newRunner(task, swarm.TaskStatus{State: state}, nil, nil, nil)
	}
	for range 100 { // the tasks come in random order
		if got := w.dnsClients()[netip.MustParseAddr("10.0.1.4")].Networks; !cmp.Equal(got, []string{"shared", "running"}) {
			t.Fatalf("the client is on %v, want the networks of the running task", got)
		}
	}
}
