package top

import (
	"context"
	"time"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/errortext"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/scheduler"
)

// usageTimeout is how long top keeps showing the last metrics when the leader does not respond.
const usageTimeout = 5 * time.Second

// clusterUsage is what only the leader knows: the nodes' CPU and memory usage, and the cluster's problems. In the zero
// value all is unknown.
type clusterUsage struct {
	nodes map[string]usage.Node // by id
	// problems is the leader's full list if listed is set.
	problems []problems.Finding
	listed   bool
	// err says why nothing is known.
	err error
}

func readUsage(ctx context.Context, cl client.APIClient) clusterUsage {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	stats, err := dockercli.ReadNodeStats(ctx, cl)
	if err != nil {
		return clusterUsage{err: err}
	}
	u := newClusterUsage(stats)
	if u.problems, err = daemonclient.Read[[]problems.Finding](ctx, cl, api.Problems, nil); err != nil {
		return clusterUsage{err: err}
	}
	u.listed = true
	return u
}

func newClusterUsage(stats usage.Stats) clusterUsage {
	u := clusterUsage{nodes: map[string]usage.Node{}}
	for _, n := range stats.Nodes {
		u.nodes[n.ID] = n.Node
	}
	return u
}

func (u clusterUsage) whyUnknown() string {
	return "The load is unknown, and there may be more problems: " + errortext.FirstLine(u.err)
}

// shares returns the fractions of CPU and memory in use, over those nodes of a group that report them.
func (u clusterUsage) shares(group []scheduler.NodeUsage) (cpus, memory usage.Value) {
	var busy, allCPUs, used, allMemory float64
	for _, member := range group {
		n := u.nodes[member.NodeID]
		if n.Busy.Known() {
			busy, allCPUs = busy+n.Busy.Or(0), allCPUs+n.CPUs.Or(0)
		}
		if n.Memory.Known() {
			used, allMemory = used+n.Memory.Or(0), allMemory+n.MemoryTotal.Or(0)
		}
	}
	return usage.Known(busy / allCPUs), usage.Known(used / allMemory)
}
