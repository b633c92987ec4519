package admit

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
)

// WithAuthors returns the changes of a request with the owner of each access restriction recorded. No other code
// writes that record. A restriction that carries over from an administrator's stays the administrator's. Any other
// belongs to whoever sets its value. explicit has the labels that the sender sets even if their value stays.
func WithAuthors(
	snap *cluster.Snapshot, sender cluster.GuardAuthor, explicit []string, changes []cluster.Change,
) []cluster.Change {
	changes = slices.Clone(changes)
	for i, c := range changes {
		asked, ok := c.Object.(*cluster.Service)
		if !ok {
			continue
		}
		old, next := snap.Service(c.ID), *asked
		for _, label := range domain.Guards {
			if !domain.HasGuard(asked, label) {
				continue
			}
			inherited := slices.ContainsFunc(predecessors(snap, old, asked), func(from predecessor) bool {
				return restriction.ByAdministrator(snap, from.Service, label)
			})
			switch {
			case inherited:
				next.GuardAuthors = next.GuardAuthors.With(snap, label, cluster.GuardByAdministrator)
			case old == nil, old.Spec.Labels[label] != asked.Spec.Labels[label], slices.Contains(explicit, label):
				next.GuardAuthors = next.GuardAuthors.With(snap, label, sender)
			}
		}
		changes[i].Object = &next
	}
	return changes
}
