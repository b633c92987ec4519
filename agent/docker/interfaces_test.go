package docker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

func TestOrderOfInterfaces(t *testing.T) {
	const optionMTU = "com.docker.network.driver.mtu"
	specs := map[string]swarm.NetworkSpec{
		"ingress":  {Ingress: true},
		"internal": {Internal: true},
		"local":    {Scope: "swarm", DriverConfiguration: &swarm.Driver{Name: "bridge"}},
		"jumbo":    {DriverConfiguration: &swarm.Driver{Options: map[string]string{optionMTU: "9000"}}},
	}
	for networks, want := range map[string]string{ // NAME/PRIORITY
		"front back":             "/0 /0",
		"ingress front back":     "eth2/1 eth0/4 eth1/3",
		"ingress internal front": "eth2/1 eth1/2 eth0/4",
		"ingress local front":    "eth2/1 eth1/0 eth0/4",
		"ingress internal":       "eth1/1 eth0/2",
		"ingress jumbo":          "eth1/1 eth0/0",
		"ingress front named":    "/1 /3 eth2/3",
	} {
		var c engineclient.Container
		var attachments []swarm.NetworkAttachment
		for name := range strings.FieldsSeq(networks) {
			attachments = append(attachments, swarm.NetworkAttachment{Network: swarm.Network{Spec: specs[name]}})
			to := engineclient.Connection{Network: name}
			if name == "named" {
				to.Endpoint.DriverOpts = map[string]string{interfaceNameOption: "eth2"}
			}
			c.Networks = append(c.Networks, to)
		}
		orderInterfaces(&c, attachments)
		var got []string
		for _, to := range c.Networks {
			got = append(got, fmt.Sprint(to.Endpoint.DriverOpts[interfaceNameOption], "/", to.Endpoint.GwPriority))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", networks, got, want)
		}
	}
}
