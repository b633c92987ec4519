package checkup

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// A node of the first release reports nothing but its address.
func TestSubnetsOfAnOlderCluster(t *testing.T) {
	for subnet, want := range map[string]string{
		"10.0.0.0/24": "overlaps with address 10.0.0.11 of node vm1",
		"10.0.1.0/30": "uses 1 of its 1 addresses",
		"10.0.1.0/24": "",
	} {
		n, net := newNode("n1", "vm1", swarm.NodeRoleWorker, swarm.NodeStateReady), &cluster.Network{}
		n.DataAddr, n.Attachments = "10.0.0.11", map[string]string{"in": subnet}
		net.ID, net.Spec.Name = "in", "ingress"
		net.IPAMOptions = &swarm.IPAMOptions{Configs: []swarm.IPAMConfig{{Subnet: subnet}}}
		got := Subnets(snapshot(t, now, cluster.CreateOf(n), cluster.CreateOf(net)))
		if has(got, checkSubnets, problems.Warning, want) != (want != "") {
			t.Errorf("%s: %+v", subnet, got)
		}
	}
}
