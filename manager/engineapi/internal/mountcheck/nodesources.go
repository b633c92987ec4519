package mountcheck

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// seedCheckTimeout gives a node time to fetch a volume's project files (its seed), and to compare the volume with them.
// It also applies to measuring and comparing host paths.
const seedCheckTimeout = 15 * time.Second

// Locate reports which nodes have the host paths and volumes in req.
func Locate(
	ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, req api.SourcesRequest,
) api.SourcesResponse {
	nodes := slices.Collect(snap.Nodes())
	response := api.SourcesResponse{Nodes: make([]api.NodeSources, len(nodes))}.ForPreviousRelease()
	if !caller.IsKey(ctx) {
		response.HostData = true
		response.Moves = movesOf(snap, req.Volumes)
	}
	response.LostImages = slices.DeleteFunc(req.Images, func(id string) bool {
		return snap.Image(id) != nil && len(snap.Image(id).Holders) > 0
	})
	if len(req.SeedsOf) > 0 {
		req.Seeds = deployedSeeds(snap, req.SeedsOf)
	}
	if g := caller.Of(ctx).Grant; g != nil { // the results of checkEdits reveal the names of a volume's files
		maps.DeleteFunc(req.Seeds, func(name, _ string) bool { return !admit.HasVolume(snap, g, name) })
	}
	if len(req.SeedsOf) > 0 {
		req.Volumes = slices.Sorted(maps.Keys(req.Seeds))
	}
	limit := bindCheckTimeout
	if len(req.Seeds)+len(req.Measure)+len(req.Digest) > 0 {
		limit = seedCheckTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(bindQueries)
	for i, n := range nodes {
		out := &response.Nodes[i]
		*out = storedSources(snap, n, req)
		if isUnaffected := len(req.SeedsOf) > 0 && len(out.Volumes) == 0; isUnaffected ||
			n.Status.State != swarm.NodeStateReady {
			continue
		}
		g.Go(func() error {
			if out.Missing, out.Silent = req.Paths, false; !caller.IsKey(ctx) { // deploy keys may not use host paths
				missing, err := missingPaths(ctx, dial, n.ID, req.Paths)
				hasAny := len(missing) < len(req.Paths) || len(req.Paths) > 0 && len(out.Volumes) > 0
				if err == nil && hasAny {
					err = describePaths(ctx, dial, n, req, out)
				}
				out.Missing, out.Silent = missing, err != nil
			}
			if req.Networks && !caller.IsKey(ctx) { // after an error, they are unknown
				out.Networks, _ = nodecall.Ask[map[string]string](ctx, dial, n.ID, http.MethodGet, "/node-networks", nil)
			}
			if len(req.Seeds) > 0 && len(out.Volumes) > 0 {
				checkEdits(ctx, dial, n, req, out)
			}
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	slices.SortFunc(response.Nodes, func(a, b api.NodeSources) int { return scheduler.CompareNames(a.Name, b.Name) })
	return response
}

func movesOf(snap *cluster.Snapshot, volumes []string) map[string][]cluster.OutdatedVolume {
	moves := make(map[string][]cluster.OutdatedVolume)
	for _, name := range volumes {
		for _, o := range cmp.Or(snap.Volume(name), &cluster.Volume{}).Outdated {
			if !volumeplace.Unrestored(o) {
				moves[name] = append(moves[name], o)
			}
		}
	}
	return moves
}

// describePaths adds to out what a node can say about the paths in req.
func describePaths(
	ctx context.Context, dial nodecall.Dial, n *cluster.Node, req api.SourcesRequest, out *api.NodeSources,
) (err error) {
	q := api.PathQuery{Paths: req.Paths, Measure: req.Measure, Digest: req.Digest}
	out.Facts, err = nodecall.Ask[map[string]api.PathFacts](ctx, dial, n.ID, http.MethodPost, "/path-facts", q)
	out.Kinds = make(map[string]api.PathKind)
	for path, facts := range out.Facts {
		out.Kinds[path] = facts.Kind
	}
	return err
}

// storedSources returns what is known of a node without asking it.
func storedSources(snap *cluster.Snapshot, n *cluster.Node, req api.SourcesRequest) api.NodeSources {
	out := api.NodeSources{
		ID: n.ID, Name: snap.NodeName(n.ID), Drained: n.Spec.Availability == swarm.NodeAvailabilityDrain,
		Silent: true, Allowed: cluster.Allowed(n),
	}
	for _, service := range slices.Sorted(maps.Keys(req.Constraints)) {
		if meetsConstraints(n, req.Constraints[service]) {
			out.Services = append(out.Services, service)
		}
	}
	for _, name := range req.Volumes {
		// A volume that is missing from its node still counts, because its service waits for a copy of it.
		if _, has := n.Volume(name); has && !snap.Volume(name).OutdatedOn(n.ID) || snap.VolumeMissing(name, n.ID) {
			out.Volumes = append(out.Volumes, name)
		}
	}
	return out
}
