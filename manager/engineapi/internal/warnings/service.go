package warnings

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

const (
	// warningsTimeout limits the wait for all nodes. A node that does not respond has no warnings.
	warningsTimeout = 3 * time.Second
	// warningQueries is how many nodes are asked at a time.
	warningQueries = 32

	pausedNodeWarning = "the old version keeps running there, because updates skip paused nodes; " +
		"to update it, run 'miniswarm node update --availability active NODE'"
	stoppedFirstWarning = "an old replica stopped before its replacement started, because no node had the memory for " +
		"both; for start-first updates, add memory or run fewer replicas"
	uncheckedWarning = "its update continued unchecked: a new replica was not compared with the old ones, because a " +
		"node did not answer; make sure that the service works"
)

// Manager is what the warnings need of the leader.
type Manager interface {
	// Dial opens a stream to a node's agent.
	Dial(ctx context.Context, nodeID string) (net.Conn, error)
	// Images returns nil if this manager stores no images.
	Images() *imagestore.Store
	// Usage calls read with the metrics history, unless this manager no longer leads.
	Usage(read func(*usage.History)) bool
	// CheckProxies returns the problems of the nodes' reverse proxies. That a node is silent is a Note.
	CheckProxies(ctx context.Context) (all, takenPorts []api.ServiceWarning)
}

// Options are the inputs of [ForService] that do not come from the cluster's state or its nodes.
type Options struct {
	// FailingRequests adds a warning if the replicas fail most HTTP requests.
	FailingRequests bool
	// Unchecked reports whether an update could not compare a task with the old replicas. It is required.
	Unchecked func(taskID string) bool
	// StoppedFirst reports whether a task's predecessor had to stop first, for lack of memory. It may be nil.
	StoppedFirst func(taskID string) bool
}

// ForService collects the warnings of the nodes and the leader about a service, and groups the nodes by message.
func ForService(
	parent context.Context, c Manager, snap *cluster.Snapshot, svc *cluster.Service, options Options,
) api.WarningsResponse {
	ports := slices.DeleteFunc(slices.Clone(svc.Endpoint.Ports), func(p swarm.PortConfig) bool {
		return p.PublishMode == swarm.PortConfigPublishModeHost // a conflict there fails the task
	})
	ctx, cancel := context.WithTimeout(parent, warningsTimeout)
	defer cancel()
	var mu sync.Mutex
	nodes := make(map[string][]string) // by message; guarded by mu
	isNote := make(map[string]bool)    // likewise
	if options.FailingRequests {
		for _, w := range requestWarnings(c, snap, svc) {
			nodes[w.Message] = w.Nodes
		}
	}
	if paused := problems.PausedWithOldVersion(snap, svc); len(paused) > 0 {
		nodes[pausedNodeWarning] = paused
	}
	var g errgroup.Group
	g.SetLimit(warningQueries)
	domains := domain.Of(&svc.Spec)
	g.Go(func() error {
		warnings := proxyWarnings(ctx, c, svc)
		mu.Lock()
		defer mu.Unlock()
		for _, w := range warnings {
			m := "its domains are not served there: " + w.Message
			nodes[m] = append(nodes[m], w.Nodes...)
		}
		return nil
	})
	g.Go(func() error {
		hidden := hiddenFileWarnings(parent, c, snap, svc)
		mu.Lock()
		defer mu.Unlock()
		maps.Copy(nodes, hidden)
		return nil
	})
	var reports []api.ReplicaWarnings // guarded by mu
	for _, id := range nodesWithWarnings(snap, svc, len(ports) > 0) {
		g.Go(func() error {
			response, err := fetchNodeWarnings(ctx, c, id, svc.ID, ports, domains)
			mu.Lock()
			defer mu.Unlock()
			reports = append(reports, response)
			for _, m := range slices.Concat(response.Warnings, response.Notes) {
				isNote[m] = slices.Contains(response.Notes, m)
				nodes[m] = append(nodes[m], snap.NodeName(id))
			}
			return err
		})
	}
	_ = g.Wait() // see warningsTimeout
	running := 0
	for t := range snap.TasksOfService(svc.ID) {
		if t.Running() {
			running++
		}
		if isOfUpdate(svc, t) && options.StoppedFirst != nil && options.StoppedFirst(t.ID) {
			nodes[stoppedFirstWarning] = append(nodes[stoppedFirstWarning], snap.NodeName(t.NodeID))
		}
		if svc.UpdateStatus != nil && t.Running() && options.Unchecked(t.ID) &&
			statuscode.CauseOf(t) != cluster.CauseChecked {
			nodes[uncheckedWarning] = append(nodes[uncheckedWarning], snap.NodeName(t.NodeID))
		}
	}
	warnings := []api.ServiceWarning{}
	for _, m := range slices.Sorted(maps.Keys(nodes)) {
		slices.Sort(nodes[m])
		warnings = append(warnings, api.ServiceWarning{
			Nodes: slices.Compact(nodes[m]), Message: m, Note: isNote[m], Downtime: m == stoppedFirstWarning,
		})
	}
	closed := closedPorts(svc.Endpoint.Ports, running, reports)
	var setAside []api.SetAside
	for _, r := range reports {
		setAside = append(setAside, r.SetAside...)
	}
	return api.WarningsResponse{Warnings: warnings, URLs: domain.URLs(domains), Closed: closed, SetAside: setAside}
}

// isOfUpdate reports whether the service's last update has created the task.
func isOfUpdate(svc *cluster.Service, t *cluster.Task) bool {
	u := svc.UpdateStatus
	return u != nil && u.StartedAt != nil && !t.CreatedAt.Before(*u.StartedAt)
}

// closedPorts returns the ports on which no running replica listens, or that other programs hold on all nodes.
func closedPorts(ports []swarm.PortConfig, running int, reports []api.ReplicaWarnings) []swarm.PortConfig {
	closed, taken := make(map[swarm.PortConfig]int), make(map[swarm.PortConfig]int)
	for _, r := range reports {
		for _, p := range r.Closed {
			closed[p]++
		}
		for _, p := range r.Taken {
			taken[p]++
		}
	}
	mayBeOpen := func(p swarm.PortConfig) bool { return closed[p] < running && taken[p] < len(reports) }
	return slices.DeleteFunc(slices.Clone(ports), mayBeOpen)
}

// nodesWithWarnings returns the nodes that may have warnings about a service: all for ports in the routing mesh, and
// otherwise those with replicas or their volumes.
func nodesWithWarnings(snap *cluster.Snapshot, svc *cluster.Service, inMesh bool) (ids []string) {
	hasReplica := make(map[string]bool)
	for t := range snap.TasksOfService(svc.ID) {
		hasReplica[t.NodeID] = hasReplica[t.NodeID] || t.Running() || replicadata.Holds(t)
	}
	for n := range snap.Nodes() {
		if n.Status.State == swarm.NodeStateReady && (inMesh || hasReplica[n.ID]) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func fetchNodeWarnings(
	ctx context.Context, c Manager, nodeID, serviceID string, ports []swarm.PortConfig, domains []cluster.Domain,
) (api.ReplicaWarnings, error) {
	query := url.Values{"notes": {"apart"}}
	for _, d := range domains {
		query.Add("domain-port", strconv.Itoa(int(d.Port)))
	}
	path := "/service-warnings/" + serviceID + "?" + query.Encode()
	return nodecall.Ask[api.ReplicaWarnings](ctx, c.Dial, nodeID, http.MethodPost, path, ports)
}

// proxyWarnings returns why nodes do not serve the domains of a service.
func proxyWarnings(ctx context.Context, c Manager, svc *cluster.Service) (warnings []api.ServiceWarning) {
	if cluster.HasDomain(svc.Spec.Labels) {
		warnings, _ = c.CheckProxies(ctx)
	}
	return slices.DeleteFunc(warnings, func(w api.ServiceWarning) bool { return w.Note }) // see warningsTimeout
}
