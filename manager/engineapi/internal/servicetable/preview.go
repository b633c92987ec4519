package servicetable

import (
	"math"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// Preview returns the rows after a dry run that began with the cluster actual. It first adds to the world what a real
// deployment stores besides its services. once is as in [api.BeginRequest]. There are no rows if that is refused.
func Preview(w *simulate.World, actual *cluster.Snapshot, stack string, once []string) []api.ServiceRow {
	release := &cluster.Release{Stack: stack, Number: math.MaxInt32, Once: once}
	release.ID = w.IDs().Next()
	if w.Commit(cluster.CreateOf(release)) != nil {
		return nil
	}
	for svc := range w.Snapshot().Services() {
		if actual.Service(svc.ID) != nil {
			continue
		}
		created := *svc
		created.WaitsForData = replicadata.WaitsByDefault(w.Snapshot(), svc)
		if w.Commit(cluster.UpdateOf(&created)) != nil {
			return nil
		}
	}
	return rows(w.Snapshot(), actual, stack)
}
