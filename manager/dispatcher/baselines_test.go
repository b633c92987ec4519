package dispatcher

import (
	"github.com/miniswarm/miniswarm/cluster"
)

func baselineScene(managerLevel cluster.FeatureLevel, objects ...cluster.Object) *cluster.Snapshot {
	state, manager := cluster.NewState(), node("m")
	manager.RaftID, manager.Description = 1, cluster.WithFeatureLevel(manager.Description, managerLevel)
	for _, o := range append(objects, manager, &cluster.Cluster{FeatureLevel: 7}) {
		state.Restore(o)
	}
	return state.Snapshot()
}
