package specs

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// KeepCount gives the spec of a deployment the service's present replica count, unless this Compose file or the
// previous one has a count. A stopped service starts again, as under Compose. It must precede [Normalize], and reports
// whether the file has a count. old may be nil.
func KeepCount(spec *swarm.ServiceSpec, old *cluster.Service) (inFile bool) {
	mode := spec.Mode.Replicated
	if mode == nil || mode.Replicas != nil {
		return mode != nil
	}
	if old != nil && !old.CountInFile && settings.Replicas(&old.Spec) > 0 {
		mode.Replicas = new(*old.Spec.Mode.Replicated.Replicas)
	}
	return false
}
