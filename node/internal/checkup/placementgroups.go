package checkup

import (
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/stack/grouping"
)

// PlacementGroups finds the services that need one node, and whose data or replicas are on several.
func PlacementGroups(snap *cluster.Snapshot) (found []problems.Finding) {
	for _, split := range grouping.Splits(snap) {
		found = append(found, problems.Warn("placement groups", split.Advice, "%s", split.Text))
	}
	return found
}
