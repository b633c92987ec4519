package specs

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file has the notes and warnings about sticky sessions (--balance source), where the client IP selects the
// replica.

// BalanceNotes says what balancing by source does to a service that asks for it, or where it has no effect.
func BalanceNotes(snap *cluster.Snapshot, spec swarm.ServiceSpec) []string {
	if warnings := BalanceWarnings(snap, spec); warnings != nil || settings.Balance.Text(spec.Labels) != "source" {
		return warnings
	}
	return []string{"each client address stays with one replica, and so do all clients behind one proxy"}
}

// BalanceWarnings says where a service that asks for balancing by source does not get it.
func BalanceWarnings(snap *cluster.Snapshot, spec swarm.ServiceSpec) (warnings []string) {
	if settings.Balance.Text(spec.Labels) != "source" {
		return nil
	}
	if e := spec.EndpointSpec; e != nil && e.Mode == swarm.ResolutionModeDNSRR &&
		!slices.ContainsFunc(e.Ports, onMesh) && !cluster.HasDomain(spec.Labels) {
		return []string{"--balance source has no effect with endpoint mode dnsrr, in which clients choose a replica " +
			"themselves; use endpoint mode vip"}
	}
	return nil
}
