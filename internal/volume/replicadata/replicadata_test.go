package replicadata

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestWhichServicesHaveReplicaVolumes(t *testing.T) {
	for name, c := range map[string]struct {
		service *cluster.Service
		want    bool
	}{
		"replicated":                   {service(), true},
		"global":                       {service(global), true},
		"removed":                      {nil, false},
		"a job":                        {service(mode(swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}})), false},
		"a global job":                 {service(mode(swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}})), false},
		"a stack of Docker's commands": {service(undeployed), false},
		"turned off":                   {service(serviceLabel(cluster.LabelStayWithVolumes, "false")), false},
	} {
		if got := Kept(snapshotOf(), c.service); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestATaskWithoutReplicaVolumesHasNoPaths(t *testing.T) {
	if got := Paths(task("1", "a", withoutData)); len(got) > 0 {
		t.Errorf("got %q", got)
	}
}
