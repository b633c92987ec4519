package dataplane

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestHowFarAStartingReplicaIsReached(t *testing.T) {
	node, back := &cluster.Node{Attachments: map[string]string{"back": "10.0.1.3/24"}}, &cluster.Network{}
	back.ID = "back"
	for _, c := range []struct{ listed, inside bool }{{false, false}, {true, false}, {true, true}} {
		s := protocol.MeshService{
			Networks: []protocol.MeshNetwork{{NetworkID: "back", VIP: "10.0.1.2"}},
			Backends: []protocol.Backend{{
				Draining: true, Listed: c.listed, Inside: c.inside,
				Networks: []protocol.BackendAddr{{NetworkID: "back", Addr: "10.0.1.5"}},
			}},
		}
		tasks := NameTable(node, []*cluster.Network{back}, []protocol.MeshService{s}, nil).Networks[0].Services[0].Tasks
		if (len(tasks) == 1) != c.listed || c.listed && tasks[0].OnlyListed == c.inside {
			t.Errorf("%+v: the names have %+v", c, tasks)
		}
		if b := virtualIPs(s)[0].Backends[0]; b.Draining == c.inside {
			t.Errorf("%+v: the virtual IP has %+v", c, b)
		}
	}
}
