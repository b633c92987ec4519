package engineapi

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/scheduler"
)

// readUsage calls read with the leader's metrics history.
func readUsage(c Manager, read func(*usage.History)) error {
	if c.Usage(read) {
		return nil
	}
	hint := "try again when there is one"
	if _, stale := c.(staleControl); stale {
		hint = "ask without --stale"
	}
	return apierror.Unavailable("resource usage is only available from the leader: %s", hint)
}

// withMemory returns the snapshot with the measurements that the scheduler has. Only the leader knows them.
func withMemory(c Manager, snap *cluster.Snapshot) *cluster.Snapshot {
	c.Usage(func(h *usage.History) { snap = snap.WithMemory(h.Memory(snap, time.Now())) })
	return snap
}

// showStats responds with the current node stats, and the service stats of all or the named services.
func showStats(c Manager, w http.ResponseWriter, r *http.Request) error {
	replicas, err1 := httpapi.Bool(r, "replicas")
	nodesOnly, err2 := httpapi.Bool(r, "nodes-only")
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	var services []*cluster.Service
	for _, ref := range r.URL.Query()["service"] {
		s, err := objects.Find[*cluster.Service](snap, cluster.KindService, ref)
		if err != nil {
			return err
		}
		if !slices.Contains(services, s) {
			services = append(services, s)
		}
	}
	if len(services) == 0 && !nodesOnly {
		services = slices.SortedFunc(snap.Services(), func(a, b *cluster.Service) int {
			return strings.Compare(a.Spec.Name, b.Spec.Name)
		})
	}
	var stats usage.Stats
	if err := readUsage(c, func(h *usage.History) { stats = h.Stats(snap, time.Now(), services) }); err != nil {
		return err
	}
	slices.SortStableFunc(stats.Nodes, func(a, b usage.NodeStats) int {
		return scheduler.CompareNames(a.Hostname, b.Hostname)
	})
	for i, svc := range services {
		s := &stats.Services[i]
		if s.Verdict, err = diagnose(c, snap, svc); err != nil {
			return err
		}
		if s.Autoscale = autoscaleState(c, svc); !replicas {
			s.Replicas = nil
		}
	}
	return reply(w, http.StatusOK, stats)
}

// showSeries returns an endpoint that responds with the history of the object that the path names.
func showSeries[S usage.Sample](
	k cluster.Kind, points func(*usage.History, string, time.Time) []usage.Point[S],
) endpoint {
	return func(c Manager, w http.ResponseWriter, r *http.Request) error {
		since := usage.Retention
		if text := r.URL.Query().Get("since"); text != "" {
			var err error
			if since, err = time.ParseDuration(text); err != nil || since <= 0 {
				return apierror.BadRequest("invalid since %q: use a duration such as 10m", text)
			}
		}
		_, o, err := readObject[cluster.Object](r.Context(), c, k, r.PathValue("id"))
		if err != nil {
			return err
		}
		series := usage.Series[S]{Time: time.Now(), Points: []usage.Point[S]{}}
		after := series.Time.Add(-min(since, usage.Retention))
		if err := readUsage(c, func(h *usage.History) {
			series.Since = h.Began()
			series.Points = append(series.Points, points(h, o.ObjectID(), after)...)
		}); err != nil {
			return err
		}
		return reply(w, http.StatusOK, series)
	}
}
