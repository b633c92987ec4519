package warnings

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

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

// DrainLosses names the anonymous volumes and writable files that replicas lose by leaving a node older than 0.8. If
// the node cannot say which mounts have been written to, it names them all.
func DrainLosses(ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, n *cluster.Node) (losses []string) {
	if replicadata.AreNamedOn(n) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, volumereport.AskLimit)
	defer cancel()
	ask := sync.OnceValues(func() (*volumereport.Response, error) {
		return volumereport.Ask(ctx, dial, n.ID, volumereport.Query{Unnamed: true})
	})
	for t := range snap.TasksOfNode(n.ID) {
		svc := snap.Service(t.ServiceID)
		if !replicadata.Kept(snap, svc) || svc.Spec.Mode.Global != nil {
			continue
		}
		paths := replicadata.Paths(t)
		switch {
		case t.Running():
			if response, err := ask(); err == nil && !response.Incomplete {
				paths = response.TargetsOf(t.ID)
			}
		case slices.ContainsFunc(slices.Collect(snap.TasksOfSlot(svc.ID, t.Slot)), (*cluster.Task).Running):
			continue
		}
		if len(paths) > 0 {
			losses = append(losses, fmt.Sprintf("%s.%d loses its data in %s when it runs on another node, because "+
				"miniswarm on its node is too old to keep anonymous volumes and writable files; upgrade it first",
				svc.Spec.Name, t.Slot, strings.Join(paths, ", ")))
		}
	}
	slices.Sort(losses)
	return slices.Compact(losses)
}
