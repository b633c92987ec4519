package docker

import (
	"reflect"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestHostModePortsKeepTheirAddresses(t *testing.T) {
	ports := []swarm.PortConfig{
		{Protocol: "udp@127.0.0.1", PublishedPort: 80, TargetPort: 53, PublishMode: "host"},
		{Protocol: "udp@::1", PublishedPort: 81, TargetPort: 53, PublishMode: "host"},
	}
	task := &cluster.Task{Endpoint: &swarm.Endpoint{Ports: ports}}
	_, bindings := hostPorts(task)
	want := nat.PortMap{"53/udp": {{HostIP: "127.0.0.1", HostPort: "80"}, {HostIP: "::1", HostPort: "81"}}}
	if !reflect.DeepEqual(bindings, want) {
		t.Errorf("bindings %v, want %v", bindings, want)
	}
	have := container.InspectResponse{NetworkSettings: &container.NetworkSettings{}}
	have.NetworkSettings.Ports = want
	if got := portStatus(task, have).Ports; !reflect.DeepEqual(got, ports) {
		t.Errorf("status %v, want %v", got, ports)
	}
}
