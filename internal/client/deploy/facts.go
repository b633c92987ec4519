package deploy

import (
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/stack/projectfiles"
)

// facts are the input of a plan: the flags, the files, and what the cluster has reported. gather.go fills them in.
// They have no client, so their methods are pure.
type facts struct {
	Options
	name  string
	stack *compose.Stack
	// waves has the keys of the services in the order of depends_on.
	waves [][]string
	// declared has the services as the files have them. Those in specs also get the uploaded files, the built images
	// and the placement groups.
	declared []swarm.ServiceSpec
	specs    *compose.Specs

	// leader is the leader's last response to a check, and apiVersion is that of the manager's engine.
	leader     api.CheckResponse
	apiVersion string
	// isSingleNode and hasTraefik are looked up only if advice on a reverse proxy depends on them.
	isSingleNode, hasTraefik bool

	// deployed has the services that the stack has now, by name. One that is renamed is under its new name, as in
	// oldNames.
	deployed map[string]swarm.Service
	oldNames map[string]string
	// hasOtherDirectory is set if the stack is known to have been last deployed from another path.
	hasOtherDirectory bool
	// tasks has the tasks of those services whose plan depends on them, by the service's id.
	tasks map[string][]swarm.Task
	// writtenData has the replica volumes that the deployment may be unable to pass on, by the service's name.
	writtenData map[string]writtenData
	// networks are those of the cluster and of the manager's engine.
	networks []network.Summary
	// networkNodes has the nodes with their own networks, if the cluster lacks an external one.
	networkNodes []api.NodeSources
	// objects has the secrets, configs and external networks that the files name, if they exist.
	objects map[objectName]storedObject

	// underCompose has the project's containers, and composeSources the nodes that have its data.
	underCompose   api.ComposeResponse
	composeSources []api.NodeSources

	// fileLines says what becomes of the bind mounts, and placement has the directories that pin services.
	fileLines []projectfiles.Line
	placement api.StackPlacement
	// unbuilt has the images that a dry run would build for the first time.
	unbuilt []string
	// digests has the images that were looked up and found in their registries.
	digests    map[string]string
	hasDigests bool
	// unavailable has the images of a takeover that their registries lack or deny.
	unavailable []string
	// clusterImages has the images stored in the cluster, if findPushed has had to list them.
	clusterImages []api.Image

	// problems are those that the leader has found, and imageProblems those of registries and nodes.
	problems, imageProblems []api.Problem
	// newContent has the secrets and configs that exist with other content than the files give them.
	newContent map[objectName]bool
}

// objectName identifies a "network", "secret" or "config".
type objectName struct{ kind, name string }

// storedObject is a network, secret or config that exists.
type storedObject struct {
	id      string
	version swarm.Version
	// isLocal is set for a network of the manager's engine.
	isLocal bool
}

// key returns the key that a service has in the Compose file.
func (f *facts) key(service string) string { return f.stack.ServiceKey(f.name, service) }

// filterOf matches the objects of a stack.
func filterOf(stack string) filters.Args {
	return filters.NewArgs(filters.Arg("label", compose.LabelStack+"="+stack))
}

// pruned returns the services that --prune removes.
func (f *facts) pruned() []swarm.Service {
	if !f.Prune {
		return nil
	}
	return f.lacking()
}

// lacking returns the services that the Compose files no longer have.
func (f *facts) lacking() []swarm.Service {
	gone := maps.Clone(f.deployed)
	for _, svc := range f.specs.Services {
		delete(gone, svc.Name)
	}
	byName := func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) }
	return slices.SortedFunc(maps.Values(gone), byName)
}

// contents returns the stack's own secrets and configs.
func (f *facts) contents() (names []objectName) {
	for _, s := range f.specs.Secrets {
		names = append(names, objectName{"secret", s.Name})
	}
	for _, c := range f.specs.Configs {
		names = append(names, objectName{"config", c.Name})
	}
	return names
}
