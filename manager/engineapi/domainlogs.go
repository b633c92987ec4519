package engineapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/https/requestlog"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/logs"
)

// domainLogs responds with the HTTP access log of a domain, collected from all nodes.
func domainLogs(c Manager, w http.ResponseWriter, r *http.Request, q requestlog.Query) error {
	ctx, cancel := context.WithTimeout(r.Context(), managerTimeout)
	snap, err := c.Read(ctx)
	if cancel(); err != nil {
		return err
	}
	logged, unlogged, host := rules.Logs(snap, q.Name)
	if len(logged)+len(unlogged) == 0 {
		return apierror.NotFound.Mark(apierror.New(http.StatusNotFound,
			"%q is not a domain or a service with a domain; 'miniswarm domain ls' lists them", q.Name))
	}
	const noLog = "service %s has no HTTP access log: run 'miniswarm service update --domain-log %[1]s'"
	if len(logged) == 0 {
		return apierror.Conflict(noLog, unlogged[0].Spec.Name)
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	out := json.NewEncoder(w)
	versions := taskVersions(snap, logged)
	send := func(e requestlog.Entry) {
		e.Replica, e.Version = replicaName(snap, e.Replica), versions[e.Replica]
		_ = out.Encode(e) // the request's context ends too
	}
	for _, svc := range unlogged {
		send(requestlog.Entry{Notice: fmt.Sprintf(noLog, svc.Spec.Name)})
	}
	var sources []requestlog.Source
	for n := range snap.Nodes() {
		if !q.Follow && (logs.DownSince(n, q.Since) || logs.DownSince(n, time.Now().Add(-requestlog.MaxAge))) {
			continue // a follower is told, because the node may come back
		}
		if why := whyNoLog(n); why != "" {
			send(requestlog.Entry{Node: n.Name(), Notice: "its requests are missing: " + why})
			continue
		}
		for _, svc := range logged {
			ofNode := q
			ofNode.ServiceID, ofNode.Host = svc.ID, host
			sources = append(sources, requestlog.Source{Node: n.Name(), Open: openDomainLog(c, n.ID, ofNode)})
		}
	}
	requestlog.Merge(r.Context(), q, sources, send, func() {
		_ = http.NewResponseController(w).Flush() // as for Encode
		if now, _, _ := c.Stale(); now != nil && now.Index() != snap.Index() {
			snap, versions = now, taskVersions(now, logged) // it has the names of new replicas
		}
	})
	return nil
}

func whyNoLog(n *cluster.Node) string {
	switch {
	case n.Status.State == swarm.NodeStateDown:
		return "it is down"
	case n.Status.State != swarm.NodeStateReady:
		return "it is not connected"
	case n.TooOld():
		return "its miniswarm is too old"
	case n.NoDataPlane:
		return "it runs no proxy"
	}
	return ""
}

// replicaName returns SERVICE.SLOT.TASK, or the id alone if the task is gone or has no slot.
func replicaName(snap *cluster.Snapshot, taskID string) string {
	short := taskID[:min(len(taskID), 12)]
	if t := snap.Task(taskID); t != nil && t.Slot != 0 {
		return fmt.Sprintf("%s.%d.%s", t.ServiceAnnotations.Name, t.Slot, short)
	}
	return short
}

// taskVersions returns the versions of the tasks of those services that run several in snap.
func taskVersions(snap *cluster.Snapshot, services []*cluster.Service) map[string]cluster.VersionName {
	var versions []*cluster.ServiceVersion
	for _, earlier := range services {
		if svc := snap.Service(earlier.ID); svc != nil {
			versions = append(versions, snap.Versions(svc)...)
		}
	}
	return cluster.VersionsByTask(versions)
}

func openDomainLog(c Manager, nodeID string, q requestlog.Query) func(context.Context) (io.ReadCloser, error) {
	return func(ctx context.Context) (io.ReadCloser, error) {
		return nodecall.Open(ctx, c.Dial, nodeID, http.MethodPost, requestlog.Path, q)
	}
}
