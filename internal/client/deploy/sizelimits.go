package deploy

import (
	"encoding/json"
	"fmt"

	"github.com/docker/docker/api/types/swarm"
)

// The daemon's limits for the request that creates one object, and for the check of all services.
const maxObjectBytes, maxCheckBytes = 4 << 20, 64 << 20

const tooLarge = "the content is too large"

// sizeLimits are the daemon's limits, by kind of object.
var sizeLimits = map[string]string{"secret": "500 KiB", "config": "1000 KiB", "service": "4 MiB"}

// sizeProblem says why an object is too large to be sent, or returns "".
func sizeProblem(spec any) string {
	size := func(v any) int {
		body, _ := json.Marshal(v) // checkWithLeader reports an error
		return len(body)
	}
	if size(spec) <= maxObjectBytes {
		return ""
	}
	if service, ok := spec.(swarm.ServiceSpec); ok && size(service.EndpointSpec) > maxObjectBytes/2 {
		return fmt.Sprintf("too many published ports: %d do not fit into one service; "+
			"publish fewer, or use network_mode: host", len(service.EndpointSpec.Ports))
	}
	return tooLarge
}
