package docker

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// outOfMemory explains the exit of a container in which the kernel has killed a process for lack of memory. The cause
// comes first, because 'service ps' shows only 29 characters of an error.
func outOfMemory(spec swarm.TaskSpec, exit error) error {
	if r := spec.Resources; r != nil && r.Limits != nil && r.Limits.MemoryBytes > 0 {
		names := []string{"B", "KiB", "MiB", "GiB", "TiB"}
		limit := units.CustomSize("%.4g %s", float64(r.Limits.MemoryBytes), 1024, names)
		return fmt.Errorf("%s: %w", statuscode.OverMemoryLimit.Text(limit), exit)
	}
	return fmt.Errorf("%s: %w", statuscode.NodeOutOfMemory.Text(), exit)
}
