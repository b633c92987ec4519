package checkup

import (
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stack/grouping"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// PlacementGroups finds the services that need one node, and whose data or replicas are on several.
func PlacementGroups(snap *cluster.Snapshot) (found []doctor.Finding) {
	for _, split := range grouping.Splits(snap) {
		found = append(found, doctor.Bad("placement groups", split.Advice, "%s", split.Text))
	}
	return found
}
