package readiness

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// A baseline records the open ports and HTTP statuses of a service's last good version, which new replicas must match.
// This file identifies that version, looks up the status of a domain, and keeps it from being lowered by an outage.

// Digest returns the hash by which a baseline names its version. Unlike a spec version, it does not change with
// scaling.
func Digest(spec *swarm.TaskSpec) string {
	data, _ := json.Marshal(spec.ContainerSpec) // it came from JSON
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:8])
}

// isLastGood reports whether a spec is the one that set its service's baseline.
func isLastGood(snap *cluster.Snapshot, serviceID string, spec *swarm.TaskSpec) bool {
	stored := snap.Baseline(serviceID)
	return stored != nil && stored.Digest == Digest(spec)
}

// HasGoodVersion reports whether a service runs, or is to run, a version that has met the baseline.
func HasGoodVersion(snap *cluster.Snapshot, svc *cluster.Service) bool {
	return isLastGood(snap, svc.ID, &svc.Spec.TaskTemplate) || len(Observable(snap, svc, nil)) > 0
}

// LastGoodStatus returns the stored status of a service's domain, or 0.
func LastGoodStatus(snap *cluster.Snapshot, svc *cluster.Service, d cluster.Domain) int {
	if stored := snap.Baseline(svc.ID); stored != nil {
		return Baseline(stored.Ports).Status(d, domain.Of(&svc.Spec))
	}
	return 0
}

// Status returns the status of one of the served domains, or 0. A renamed domain has that of its old name.
func (b Baseline) Status(d cluster.Domain, served []cluster.Domain) (status int) {
	for _, p := range b {
		switch old := targetOf(p).Domain; {
		case p.Status == 0 || d.Name == "" || d.IsPort() != old.IsPort():
		case d.IsPort():
			if d.Port == old.Port { // the service may have been renamed
				return p.Status
			}
		case d.SameRoute(old):
			return p.Status
		case d.Path == old.Path && !slices.ContainsFunc(served, old.SameRoute):
			status = max(status, p.Status) // of several, the one that demands least
		}
	}
	return status
}

// Update returns the baseline after an observation. A domain keeps its last good status through an outage. excused is
// what an update must match meanwhile: it may fail in the same way, but in no other.
func (b Baseline) Update(observed Baseline, served []cluster.Domain) (next, excused Baseline) {
	next, excused = slices.Clone(observed), slices.Clone(observed)
	for i, p := range observed {
		good := b.Status(targetOf(p).Domain, served)
		if outcome.Worse(good, p.Status) {
			next[i].Listens, next[i].Responds, next[i].Status = true, true, good
		}
		if !p.Responds {
			excused[i].Status = good
		}
	}
	return next, excused
}

// Meets reports whether the status of a domain is good enough.
func Meets(e protocol.Expectation, status int) bool {
	if outcome.IsDown(status) {
		return e.Response < protocol.Answers
	}
	return !outcome.Worse(e.Status, status)
}

// isShared reports whether other paths of a domain's host name lead to another service or port, so that a redirect may
// leave the container.
func isShared(snap *cluster.Snapshot, serviceID string, d cluster.Domain) bool {
	if d.Name == "" {
		return false
	}
	for svc := range snap.Services() {
		for _, other := range domain.Of(&svc.Spec) {
			leadsElsewhere := svc.ID != serviceID || other.Port != d.Port
			fallsThrough := other.Name == domain.WildcardOf(d.Name) && d.Path != ""
			if (other.Name == d.Name || fallsThrough) && other.Path != d.Path && leadsElsewhere {
				return true
			}
		}
	}
	return false
}
