package siteprobe

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// askReplica returns the status of a published HTTP port at a random replica. Its node connects inside the container,
// so the request can reach nothing else, whatever the port's mode and address.
func askReplica(
	ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, site cluster.Domain, limit time.Duration,
) int {
	svc := snap.ServiceNamed(site.PortService())
	if svc == nil {
		return outcome.NotProbed
	}
	tasks := slices.Collect(snap.TasksOfService(svc.ID))
	tasks = slices.DeleteFunc(tasks, func(t *cluster.Task) bool { return !t.Running() })
	if len(tasks) == 0 {
		return outcome.NoConnection
	}
	tasks = slices.DeleteFunc(tasks, func(t *cluster.Task) bool { return !readiness.ProbesPorts(snap.Node(t.NodeID)) })
	if len(tasks) == 0 {
		return outcome.NotProbed
	}
	ctx, cancel := context.WithTimeout(ctx, limit+nodeTimeout)
	defer cancel()
	t := tasks[rand.IntN(len(tasks))]
	path := protocol.PathProbe + t.ID + "?limit=" + url.QueryEscape(limit.String())
	request := []protocol.Expectation{{Target: protocol.Target{Domain: site}}}
	got, err := nodecall.Ask[[]protocol.Expectation](ctx, dial, t.NodeID, http.MethodPost, path, request)
	switch {
	case err != nil || len(got) != 1:
		return outcome.NotProbed
	case got[0].Response == protocol.Closed:
		return outcome.NoConnection
	}
	return got[0].Status
}
