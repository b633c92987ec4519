package engineapi

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestLongStepsNeedUpgradedManagers(t *testing.T) {
	t.Parallel()
	for schedule, refused := range map[string]bool{"*/60 * * * *": true, "*/30 * * * mon-fri/2": false} {
		w := newWorld(t)
		old := aNode("old", "vm9")
		old.Spec.Role = swarm.NodeRoleManager
		w.control.put(t, append(aCluster(), old)...)
		spec := serviceSpec("job")
		spec.Labels[cluster.LabelSchedule] = schedule
		spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
		a := w.do("POST", "/services/create", spec)
		if strings.Contains(a.body, "vm9") != refused || (a.status == 201) == refused {
			t.Errorf("%s: %d %s", schedule, a.status, a.body)
		}
	}
}
