package docker

import (
	"testing"

	"github.com/docker/docker/api/types/network"
)

func TestGeneratedInterfaceNameYieldsToTheService(t *testing.T) {
	for own, want := range map[string]string{"": "eth2", "eth2": ""} {
		named := network.EndpointSettings{DriverOpts: map[string]string{interfaceNameOption: own}}
		c := Container{Networks: []Connection{{Network: "ingress"}, {Network: "front"}, {"back", named}}}
		c.nameInterfaceLast(0)
		if got := c.Networks[0].Endpoint.DriverOpts[interfaceNameOption]; got != want {
			t.Errorf("beside the service's name %q, the interface is %q, want %q", own, got, want)
		}
	}
}
