package agent

import (
	"net/netip"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/names"
)

func taskOnBridge() *cluster.Task {
	task := &cluster.Task{}
	task.Spec.ContainerSpec = &swarm.ContainerSpec{Image: "web", Labels: map[string]string{
		cluster.LabelNodeNetworks: `{"Networks":[{"Target":"proxy","Aliases":["web"]}],"Service":"web","Expose":[81],
			"Addresses":{"proxy":{"IPv6Address":"fd00::2"}}}`,
	}}
	return task
}

func TestNodeNetworkGivesExternalNames(t *testing.T) {
	task, all := taskOnBridge(), map[netip.Addr]names.Client{}
	internal := swarm.Network{Spec: swarm.NetworkSpec{Internal: true}}
	task.NetworksAttachments = []swarm.NetworkAttachment{{Network: internal, Addresses: []string{"10.0.1.2/24"}}}
	addClient(all, task)
	if c, ok := all[netip.MustParseAddr("10.0.1.2")]; !ok || c.Confined {
		t.Errorf("got %+v", all)
	}
}

func TestNodeNetworkShowsOnlyReplicasToProxies(t *testing.T) {
	task := taskOnBridge()
	c, err := docker.Translate(task, docker.Node{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, isExposed := c.Config.ExposedPorts["81/tcp"]
	labels := c.Config.Labels
	if !isExposed || labels["traefik.docker.network"] != "proxy" || labels["com.docker.compose.service"] != "web" {
		t.Errorf("the replica is %+v", c.Config)
	}
	if fixed := c.Networks[0].Endpoint.IPAMConfig; fixed == nil || fixed.IPv6Address != "fd00::2" {
		t.Errorf("the replica's addresses are %+v", fixed)
	}
	task.OneOff = &cluster.OneOff{}
	c, err = docker.Translate(task, docker.Node{}, nil)
	if err != nil || len(c.Networks[0].Endpoint.Aliases) > 0 || c.Config.Labels["traefik.enable"] != "false" {
		t.Errorf("the one-off container is %+v, %v", c, err)
	}
}
