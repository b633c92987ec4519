package deploy

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestDiscoveryIsRefusedForAnOlderLeader(t *testing.T) {
	var services []swarm.ServiceSpec
	for _, value := range []string{"discover", "engine", ""} {
		c := &swarm.ContainerSpec{Labels: map[string]string{cluster.LabelSocket: value}}
		services = append(services, swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: c}})
	}
	for leader, want := range []int{1, 1, 1, 0} {
		if got := lostDiscovery(cluster.FeatureLevel(leader), services); len(got) != want {
			t.Errorf("level %d: got %v", leader, got)
		}
	}
}
