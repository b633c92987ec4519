package admit

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file records whether an administrator or a deploy key owns each access restriction (basic auth or IP allowlist)
// of a service's domains. The owner is also called the author. A key cannot weaken an administrator's restriction.

// Request has what decides who owns the access restrictions that a request writes.
type Request struct {
	Sender cluster.GuardAuthor
	// Explicit has the labels that the sender sets even if their value stays.
	Explicit []string
	// Rollback is set if the sender has not chosen the values.
	Rollback bool
}

// WithAuthors returns the changes with the owner of each restriction recorded. No other code writes that record.
func (r Request) WithAuthors(snap *cluster.Snapshot, changes []cluster.Change) []cluster.Change {
	changes = slices.Clone(changes)
	for i, c := range changes {
		requested, ok := c.Object.(*cluster.Service)
		if !ok {
			continue
		}
		next := *requested
		for _, label := range domain.Restrictions {
			if domain.HasRestriction(requested, label) {
				next.GuardAuthors = next.GuardAuthors.With(label, r.author(snap, snap.Service(c.ID), requested, label))
			}
		}
		changes[i].Object = &next
	}
	return changes
}

// author returns who owns a restriction of next. One that carries over from an administrator's stays the
// administrator's. Any other belongs to whoever has set its value last. old is nil for a new service.
func (r Request) author(snap *cluster.Snapshot, old, next *cluster.Service, label string) cluster.GuardAuthor {
	fromKey := false
	for _, from := range predecessors(snap, old, next) {
		if restriction.ByAdministrator(snap, from.Service, label) {
			return cluster.GuardByAdministrator
		}
		isStored := from.ID != "" // a release does not say who owned the restrictions of a removed service
		fromKey = fromKey || isStored && domain.HasRestriction(from.Service, label)
	}
	unchanged := old != nil && old.Spec.Labels[label] == next.Spec.Labels[label] && !slices.Contains(r.Explicit, label)
	if fromKey && (unchanged || r.Rollback) {
		return cluster.GuardByKey
	}
	return r.Sender
}

// Takeovers tells an administrator which restrictions of a deploy key an update takes over.
func (r Request) Takeovers(snap *cluster.Snapshot, old, next *cluster.Service) (notes []string) {
	for _, label := range domain.Restrictions {
		wasKeys := old != nil && domain.HasRestriction(old, label) && !restriction.ByAdministrator(snap, old, label)
		if wasKeys && domain.HasRestriction(next, label) && r.author(snap, old, next, label) != cluster.GuardByKey {
			notes = append(notes, rules.Flag(label)+" of service "+old.Spec.Name+
				" belonged to a deploy key; from now on, only an administrator can change it")
		}
	}
	return notes
}
