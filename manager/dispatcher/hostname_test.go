package dispatcher

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestWhichContainersGetTheInheritedHostname(t *testing.T) {
	const inherited = "0123456789ab"
	for _, tc := range []struct{ explicit, source, driver, want string }{
		{source: "/srv", driver: "overlay", want: inherited},
		{explicit: "broker", want: "broker"},
		{source: "/var/run/docker.sock"},
		{source: "/var/run/"},
		{driver: "host"},
	} {
		task := &cluster.Task{}
		task.Labels = replicadata.WithHostname(nil, inherited)
		task.Spec.ContainerSpec = &swarm.ContainerSpec{
			Hostname: tc.explicit, Mounts: []mount.Mount{{Type: mount.TypeBind, Source: tc.source}},
		}
		network := swarm.Network{DriverState: swarm.Driver{Name: tc.driver}}
		task.NetworksAttachments = []swarm.NetworkAttachment{{Network: network}}
		sent, stored := withHostname(task).Spec.ContainerSpec, task.Spec.ContainerSpec
		if sent.Hostname != tc.want || stored.Hostname != tc.explicit {
			t.Errorf("%+v: the node gets %q, and the store has %q", tc, sent.Hostname, stored.Hostname)
		}
		if names := taskNames(task); slices.Contains(names, inherited) != (tc.want == inherited) {
			t.Errorf("%+v: the DNS names are %q", tc, names)
		}
	}
}

func TestAReportedContainerIDClaimsNoServiceName(t *testing.T) {
	task := &cluster.Task{}
	task.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: "shop_backend"}
	if names := taskNames(task); slices.Contains(names, "shop_backend") {
		t.Errorf("the DNS names are %q", names)
	}
}
