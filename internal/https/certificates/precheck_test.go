package certificates

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestMessagesAboutAnUnreachableAddress(t *testing.T) {
	const up, down = swarm.NodeStateReady, swarm.NodeStateDown
	for _, c := range []struct {
		node               string
		state              swarm.NodeState
		record, code, hint string
	}{
		{"192.0.2.1", up, "192.0.2.1", codeNoResponse, "Open port 80 of that node"},
		{"192.0.2.1", down, "192.0.2.1", codeNoResponse, "Remove the record until the node is back"},
		{"192.0.2.1", up, "192.0.2.2", codeWrongRecord, "Point the record to a node"},
		{"10.0.0.1", up, "192.0.2.2", codeNoResponse, "security group and NAT"},
		{"100.64.0.1", up, "192.0.2.2", codeNoResponse, "security group and NAT"},
		{"10.0.0.1", up, "10.0.0.2", codeWrongRecord, "Point the record to a node"},
	} {
		w := newWorld(t)
		n := *w.Snapshot().Node("n")
		n.Status.Addr, n.Status.State = c.node, c.state
		w.commit(cluster.UpdateOf(&n))
		result := precheckResult{unreachable: []netip.Addr{netip.MustParseAddr(c.record)}}
		got := result.precheckProblem(w.Snapshot(), "shop.example")
		if got.Code != c.code || !strings.Contains(got.Cure, c.hint) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
