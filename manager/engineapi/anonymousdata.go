package engineapi

import (
	"context"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// anonymousData answers with the paths at which a service has data in anonymous volumes.
func anonymousData(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, svc, err := readObject[*cluster.Service](r.Context(), c, cluster.KindService, r.PathValue("id"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), volumereport.AskLimit)
	defer cancel()
	nodes := nodesRunning(snap, svc)
	answers := make([]*volumereport.Answer, len(nodes))
	var g errgroup.Group
	g.SetLimit(warningQueries)
	for i, id := range nodes {
		g.Go(func() (err error) {
			answers[i], err = volumereport.Ask(ctx, c.Dial, id, volumereport.Question{Unnamed: true})
			if err == nil && answers[i].Incomplete {
				return context.DeadlineExceeded
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return apierror.New(http.StatusBadGateway, "cannot check the volumes of service %s: %v", svc.Spec.Name, err)
	}
	paths := []string{} // a list in JSON
	for _, answer := range answers {
		for _, v := range answer.Unnamed {
			if t := snap.Task(v.TaskID); t != nil && t.ServiceID == svc.ID {
				paths = append(paths, v.Target)
			}
		}
	}
	slices.Sort(paths)
	return reply(w, http.StatusOK, slices.Compact(paths))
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
