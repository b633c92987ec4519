package checkup

import (
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/node/doctor"
)

// Balancing finds services that ask for balancing by source and do not get it, as after an older node has joined.
func Balancing(snap *cluster.Snapshot) (found []doctor.Finding) {
	for s := range snap.Services() {
		for _, warning := range specs.BalanceWarnings(snap, s.Spec) {
			cure := "Until then clients change replicas. If they may: 'miniswarm service update --balance round-robin " +
				s.Spec.Name + "'."
			found = append(found, doctor.Bad("balancing", cure, "%s: %s", s.Spec.Name, warning))
		}
	}
	return limit(found)
}
