package warnings

import (
	"context"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// AnonymousData returns the paths at which a service has data in anonymous volumes or writable files.
func AnonymousData(
	ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, svc *cluster.Service,
) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, volumereport.AskLimit)
	defer cancel()
	nodes := nodesRunning(snap, svc)
	responses := make([]*volumereport.Response, len(nodes))
	var g errgroup.Group
	g.SetLimit(warningQueries)
	for i, id := range nodes {
		g.Go(func() (err error) {
			responses[i], err = volumereport.Ask(ctx, dial, id, volumereport.Query{Unnamed: true})
			if err == nil && responses[i].Incomplete {
				return context.DeadlineExceeded
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, apierror.New(http.StatusBadGateway,
			"cannot check the volumes of service %s: %v", svc.Spec.Name, err)
	}
	paths := []string{} // a list in JSON
	for _, response := range responses {
		for _, v := range response.Unnamed {
			if t := snap.Task(v.TaskID); t != nil && t.ServiceID == svc.ID {
				paths = append(paths, v.Target)
			}
		}
	}
	if len(nodes) == 0 && replicadata.Kept(snap, svc) { // as in a crash loop
		paths = append(paths, replicadata.WrittenPaths(snap, svc)...)
	}
	slices.Sort(paths)
	return slices.Compact(paths), nil
}

// KeepsAllData reports whether the anonymous volumes and writable files of all of a service's replicas outlast them.
func KeepsAllData(snap *cluster.Snapshot, svc *cluster.Service) bool {
	for t := range snap.TasksOfService(svc.ID) {
		if t.Live() && !replicadata.IsProtected(snap, t) {
			return false
		}
	}
	return true
}

// nodesRunning returns the ids of the nodes that run a replica of a service.
func nodesRunning(snap *cluster.Snapshot, svc *cluster.Service) (ids []string) {
	for t := range snap.TasksOfService(svc.ID) {
		if t.Wanted() && t.Running() {
			ids = append(ids, t.NodeID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
