package mountcheck

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/nodename"
)

// SocketMounts warns of older nodes on which a task that mounts /var/run/docker.sock gets Docker Engine's own socket
// instead of the cluster's API. Such services are not refused: many need only the engine, and already run there.
func SocketMounts(snap *cluster.Snapshot, services []swarm.ServiceSpec) (problems []api.Problem) {
	for _, spec := range services {
		c := spec.TaskTemplate.ContainerSpec
		if cluster.OnlyDiscovers(c) || !slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool {
			return cluster.MountsDaemonSocket(c, m) && path.Base(m.Source) == "docker.sock"
		}) {
			continue
		}
		var old []string
		for _, n := range possibleNodes(snap, spec) {
			if n.FeatureLevel() == cluster.BaseFeatureLevel {
				old = append(old, nodename.In(snap, n.ID))
			}
		}
		if len(old) > 0 {
			slices.Sort(old)
			problems = append(problems, api.Problem{
				Kind: "service", Name: spec.Name, Warning: true,
				Message: fmt.Sprintf("on %s, its mount of docker.sock shows only the Docker Engine, not the cluster; "+
					"upgrade miniswarm there", strings.Join(old, ", ")),
			})
		}
	}
	return problems
}
