package dataplane

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/names"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

var addresses = cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{})

func overlayNetwork(id, name string, vni uint32, change func(*swarm.NetworkSpec)) *cluster.Network {
	n := &cluster.Network{VNI: vni, Network: swarm.Network{ID: id}}
	n.Spec.Name = name
	if change != nil {
		change(&n.Spec)
	}
	return n
}

// The table has the networks of the node except ingress, services in both endpoint modes, and no draining replicas.
func TestNameTable(t *testing.T) {
	node := &cluster.Node{
		Node:        swarm.Node{ID: "n1"},
		DataAddr:    "192.0.2.1",
		Attachments: map[string]string{"i": "10.0.0.2/24", "f": "10.0.1.3/24", "b": "10.0.2.3/24"},
	}
	networks := []*cluster.Network{
		overlayNetwork(
			"b",
			"back",
			4098,
			func(s *swarm.NetworkSpec) { s.Internal = true },
		), overlayNetwork("f", "front", 4097, nil),
		overlayNetwork(
			"i",
			"ingress",
			4096,
			func(s *swarm.NetworkSpec) { s.Ingress = true },
		), overlayNetwork("x", "elsewhere", 4099, nil),
	}
	services := []protocol.MeshService{
		{
			ServiceID: "s1",
			Name:      "web",
			Networks: []protocol.MeshNetwork{
				{NetworkID: "f", VIP: "10.0.1.2", Aliases: []string{"www"}},
				{NetworkID: "b", VIP: "10.0.2.2"},
			},
			Backends: []protocol.Backend{
				{
					TaskID: "t1",
					NodeID: "n1",
					Names:  []string{"web.1.t1"},
					Networks: []protocol.BackendAddr{
						{NetworkID: "f", Addr: "10.0.1.11"},
						{NetworkID: "b", Addr: "10.0.2.11"},
					},
				},
				{
					TaskID:   "t2",
					NodeID:   "n2",
					Names:    []string{"web.2.t2"},
					Draining: true,
					Networks: []protocol.BackendAddr{{NetworkID: "f", Addr: "10.0.1.12"}},
				},
			},
		},
		{
			ServiceID: "s2",
			Name:      "db",
			Networks:  []protocol.MeshNetwork{{NetworkID: "b"}, {NetworkID: "x", VIP: "10.0.9.2"}},
			Backends: []protocol.Backend{
				{
					TaskID:   "t3",
					NodeID:   "n2",
					Names:    []string{"db.1.t3"},
					Networks: []protocol.BackendAddr{{NetworkID: "b", Addr: "10.0.2.13"}},
				},
			},
		},
	}
	addr := netip.MustParseAddr
	want := names.Table{Networks: []names.Network{
		{
			ID:       "b",
			Name:     "back",
			Subnet:   netip.MustParsePrefix("10.0.2.0/24"),
			Listen:   addr("10.0.2.3"),
			Internal: true,
			Services: []names.Service{
				{
					Name:  "web",
					VIP:   addr("10.0.2.2"),
					Tasks: []names.Task{{Names: []string{"web.1.t1"}, Addr: addr("10.0.2.11")}},
				},
				{Name: "db", Tasks: []names.Task{{Names: []string{"db.1.t3"}, Addr: addr("10.0.2.13")}}},
			},
		},
		{
			ID:     "f",
			Name:   "front",
			Subnet: netip.MustParsePrefix("10.0.1.0/24"),
			Listen: addr("10.0.1.3"),
			Services: []names.Service{
				{
					Name:    "web",
					Aliases: []string{"www"},
					VIP:     addr("10.0.1.2"),
					Tasks:   []names.Task{{Names: []string{"web.1.t1"}, Addr: addr("10.0.1.11")}},
				},
			},
		},
	}}
	if d := cmp.Diff(want, NameTable(node, networks, services, nil), addresses); d != "" {
		t.Errorf("names (-want +got):\n%s", d)
	}

	in, err := planInput("n1", "", node, networks, services, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	virtuals := []plan.Virtual{
		{ServiceID: "s1", Name: "web", NetworkID: "f", Addr: addr("10.0.1.2"), Backends: []plan.Backend{
			{
				TaskID: "t1",
				NodeID: "n1",
				Addr:   addr("10.0.1.11"),
			}, {TaskID: "t2", NodeID: "n2", Addr: addr("10.0.1.12"), Draining: true}}},
		{
			ServiceID: "s1",
			Name:      "web",
			NetworkID: "b",
			Addr:      addr("10.0.2.2"),
			Backends:  []plan.Backend{{TaskID: "t1", NodeID: "n1", Addr: addr("10.0.2.11")}},
		},
		{ServiceID: "s2", Name: "db", NetworkID: "x", Addr: addr("10.0.9.2")},
	}
	if d := cmp.Diff(virtuals, in.Virtuals, addresses); d != "" {
		t.Errorf("virtual IPs (-want +got):\n%s", d)
	}
}

// If an agent is killed soon after its start and then cut off, it uses the table on disk. That must be the leader's
// table. Saving the restored table again would delay it.
func TestOnlyTheLeadersTableIsSaved(t *testing.T) {
	var saved []uint64
	s := New(Config{Triggers: NewTriggers(), Record: func(m *protocol.Mesh) { saved = append(saved, m.Seq) }})
	s.Restore(&protocol.Mesh{Seq: 7, Complete: true})
	s.Update(&protocol.Mesh{Seq: 1, Complete: true}, nil)
	if !slices.Equal(saved, []uint64{1}) {
		t.Errorf("saved tables %v, want only table 1", saved)
	}
}

func TestReplicasKeepTheirOwnPortsAndAliases(t *testing.T) {
	node := &cluster.Node{DataAddr: "192.0.2.1", Attachments: map[string]string{"i": "10.0.0.2/24", "f": "10.0.1.3/24"}}
	networks := []*cluster.Network{
		overlayNetwork("f", "front", 4097, nil),
		overlayNetwork("i", "ingress", 4096, func(s *swarm.NetworkSpec) { s.Ingress = true }),
	}
	services := []protocol.MeshService{{
		ServiceID: "s1",
		Ports:     []swarm.PortConfig{{PublishedPort: 80, TargetPort: 9000}, {PublishedPort: 81, TargetPort: 9001}},
		Networks:  []protocol.MeshNetwork{{NetworkID: "f", Aliases: []string{"new", "old"}}},
		Backends: []protocol.Backend{{
			TaskID: "t1", NodeID: "n1", Addr: "10.0.0.11",
			Networks: []protocol.BackendAddr{{NetworkID: "f", Addr: "10.0.1.11"}},
			Own: &protocol.Endpoints{
				Ports:    []swarm.PortConfig{{PublishedPort: 80, TargetPort: 8000}},
				Networks: []protocol.MeshNetwork{{NetworkID: "f", Aliases: []string{"old"}}},
			},
		}, {TaskID: "t2", NodeID: "n1", Addr: "10.0.0.12"}},
	}}
	in, err := planInput("n1", "", node, networks, services, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	state, err := plan.Build(in, nil)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range state.Table.Ports {
		for _, b := range p.Backends {
			got = append(got, p.String()+" "+b.String())
		}
	}
	slices.Sort(got)
	want := []string{"80/tcp 10.0.0.11:8000", "80/tcp 10.0.0.12:9000", "81/tcp 10.0.0.12:9001"}
	if !slices.Equal(got, want) {
		t.Errorf("ports lead to %q, want %q", got, want)
	}
	task := NameTable(node, networks, services, nil).Networks[0].Services[0].Tasks[0]
	if !slices.Equal(task.Lacks, []string{"new"}) {
		t.Errorf("the old replica lacks the aliases %q, want new", task.Lacks)
	}
}
