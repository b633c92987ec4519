package agent

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// Resources returns the CPUs and the memory of this node, and how much of them its tasks reserve until they have ended.
func (a *Agent) Resources() (total, reserved swarm.Resources) {
	total = a.describer.description().Resources
	a.worker.mu.Lock()
	defer a.worker.mu.Unlock()
	for _, r := range a.worker.tasks {
		r.mu.Lock()
		if wants := r.task.Spec.Resources; wants != nil && wants.Reservations != nil && !cluster.Terminal(r.status.State) {
			reserved.NanoCPUs += wants.Reservations.NanoCPUs
			reserved.MemoryBytes += wants.Reservations.MemoryBytes
		}
		r.mu.Unlock()
	}
	return total, reserved
}
