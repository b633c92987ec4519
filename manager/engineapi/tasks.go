package engineapi

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/logs"
)

func listTasks(c Manager, w http.ResponseWriter, r *http.Request) error {
	args, err := readFilters(r, "name", "id", "label", "service", "node", "desired-state", "runtime", "_up-to-date")
	if err != nil {
		return err
	}
	for _, state := range args.Get("desired-state") {
		if state != "" && !cluster.ValidState(swarm.TaskState(strings.ToLower(state))) {
			return apierror.BadStateFilter.Mark(
				apierror.New(http.StatusInternalServerError, "Invalid desired-state filter: '%s'", state))
		}
	}
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	services, err := findIDs(snap, cluster.KindService, args.Get("service"))
	if err != nil {
		return err
	}
	nodes, err := findIDs(snap, cluster.KindNode, args.Get("node"))
	if err != nil {
		return err
	}
	out := []swarm.Task{}
	add := func(t *cluster.Task) {
		if len(services) > 0 && !services[t.Owner()] || len(nodes) > 0 && !nodes[t.NodeID] ||
			!matchesTask(args, snap, t) {
			return
		}
		out = append(out, objects.ClientTask(t))
	}
	switch { // use the narrowest index
	case len(services) > 0:
		for _, id := range slices.Sorted(maps.Keys(services)) {
			for t := range snap.TasksOfService(id) {
				add(t)
			}
			for t := range snap.OneOffs(id) {
				add(t)
			}
		}
	case len(nodes) > 0:
		for _, id := range slices.Sorted(maps.Keys(nodes)) {
			for t := range snap.TasksOfNode(id) {
				add(t)
			}
		}
	default:
		for t := range snap.Tasks() {
			add(t)
		}
	}
	return reply(w, http.StatusOK, out)
}

func matchesTask(args filters.Args, snap *cluster.Snapshot, t *cluster.Task) bool {
	if args.Contains("desired-state") && t.Owner() != "" && snap.Service(t.Owner()) == nil {
		return false // about to be removed; clients look up the service of every task that they are shown
	}
	matches := matchesPrefix(args, "id", t.ID) &&
		matchesPrefix(args, "name", t.FullName()) &&
		matchesLabels(args, "label", t.ServiceAnnotations.Labels) &&
		matchesWord(args, "desired-state", string(t.DesiredState)) &&
		matchesRuntime(args, t)
	if matches && args.Contains("_up-to-date") { // Docker ignores the filter's value too
		svc := snap.Service(t.ServiceID)
		return svc != nil && objects.IsUpToDate(snap, svc, t)
	}
	return matches
}

// matchesRuntime leaves out the tasks of attached containers unless the filter asks for them, as Docker does: clients
// look up the service of every task that they are shown, and these tasks have none.
func matchesRuntime(args filters.Args, t *cluster.Task) bool {
	if t.OneOff != nil {
		return slices.Contains(args.Get("runtime"), api.RuntimeOneOff)
	}
	if t.Attachment() {
		return args.Contains("runtime") && args.ExactMatch("runtime", string(swarm.RuntimeNetworkAttachment))
	}
	return !args.Contains("runtime") || args.ExactMatch("runtime", string(swarm.RuntimeContainer))
}

// findIDs returns the ids of the objects that refs name. It fails if one does not exist.
func findIDs(snap *cluster.Snapshot, k cluster.Kind, refs []string) (map[string]bool, error) {
	if len(refs) == 0 {
		return nil, nil
	}
	ids := make(map[string]bool, len(refs))
	for _, ref := range refs {
		o, err := objects.Find[cluster.Object](snap, k, ref)
		if err != nil {
			return nil, err
		}
		ids[o.ObjectID()] = true
	}
	return ids, nil
}

func inspectTask(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	t, err := objects.FindTask(snap, r.PathValue("id"))
	if err != nil {
		if t = logs.RemovedTask(snap, r.PathValue("id")); t == nil {
			return err
		}
	}
	return reply(w, http.StatusOK, objects.ClientTask(t))
}
