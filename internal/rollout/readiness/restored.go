package readiness

import (
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// A version keeps its baseline while a rollback can restore it, and is then compared with that one. The service's
// baseline is by then the newer version's, which may have added a port or a page.

// EarlierID returns the ID of the [cluster.Baseline] of a version that has been replaced. A leader before 0.8 finds no
// service with that ID, and removes the object.
func EarlierID(serviceID, digest string) string { return serviceID + "/" + digest }

// SplitID is the inverse of [EarlierID]. digest is "" for the service's present baseline.
func SplitID(id string) (serviceID, digest string) {
	serviceID, digest, _ = strings.Cut(id, "/")
	return serviceID, digest
}

// OfVersion returns the stored baseline of a version of a service, or nil.
func OfVersion(snap *cluster.Snapshot, serviceID, digest string) Baseline {
	for _, id := range []string{serviceID, EarlierID(serviceID, digest)} {
		if stored := snap.Baseline(id); stored != nil && stored.Digest == digest {
			return stored.Ports
		}
	}
	return nil
}

// Restorable returns the digests of the versions that a rollback can restore, or is restoring.
func Restorable(snap *cluster.Snapshot, svc *cluster.Service) []string {
	digests := []string{Digest(&svc.Spec.TaskTemplate)}
	if svc.PreviousSpec != nil {
		digests = append(digests, Digest(&svc.PreviousSpec.TaskTemplate))
	}
	for r := range snap.Releases() {
		for _, spec := range r.Services {
			if spec.Name == svc.Spec.Name {
				digests = append(digests, Digest(&spec.TaskTemplate))
			}
		}
	}
	return digests
}

// IsRestored reports whether a task belongs to an unfinished rollback.
func IsRestored(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) bool {
	return isOfUpdate(snap, svc, t) && goesBack(snap, svc, t)
}

// Restored returns what a restored version must match: its own baseline, except for responses that the version it
// replaces fails too, as in maintenance mode. One that was never seen to listen may have been replaced while it was
// starting, so it must match the replaced version.
func Restored(own, replaced Baseline) Baseline {
	if !slices.ContainsFunc(own, func(p cluster.BaselinePort) bool { return p.Listens }) {
		return replaced
	}
	own = own.Allowing(replaced)
	for i, p := range own {
		d := targetOf(p).Domain
		sameSite := func(o cluster.BaselinePort) bool { return d.SameRoute(targetOf(o).Domain) }
		responds := func(o cluster.BaselinePort) bool { return sameSite(o) && o.Responds }
		if slices.ContainsFunc(replaced, sameSite) && !slices.ContainsFunc(replaced, responds) {
			own[i].Responds = false
		}
	}
	return own
}

// Allowing returns a copy of the baseline that demands no better status of a domain than other does.
func (b Baseline) Allowing(other Baseline) Baseline {
	b = slices.Clone(b)
	var served []cluster.Domain
	for _, p := range b {
		served = append(served, targetOf(p).Domain)
	}
	for i, d := range served {
		if status := other.Status(d, served); status != 0 && outcome.Worse(b[i].Status, status) {
			b[i].Status = status
		}
	}
	return b
}
