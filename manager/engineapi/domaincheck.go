package engineapi

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file checks that the proxy ports are free. For the domain check of a deployment, see rollouts.go.

// proxyCheckTimeout limits the wait for all nodes. A node that does not respond is no reason for a refusal.
const proxyCheckTimeout = 2 * time.Second

// checkProxyPorts refuses the first domain of a cluster while a program on a node has port 80 or 443.
func checkProxyPorts(ctx context.Context, c Manager, spec swarm.ServiceSpec) error {
	if !cluster.HasDomain(spec.Labels) {
		return nil
	}
	if snap, _, _ := c.Stale(); snap == nil || !specs.OpensProxyPorts(snap, spec.Labels) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, proxyCheckTimeout)
	defer cancel()
	_, taken := c.CheckProxies(ctx)
	if len(taken) == 0 {
		return nil
	}
	var others []string
	for _, w := range taken[1:] {
		if node := w.Nodes[0]; node != taken[0].Nodes[0] && !slices.Contains(others, node) {
			others = append(others, node)
		}
	}
	also := ""
	if len(others) > 0 {
		also = "; a port is also taken on " + simulate.List(others)
	}
	return apierror.ProxyPortTaken.Mark(httpapi.FailedPreconditionf(
		"a domain needs ports 80 and 443 of every node, but on %s %s%s", taken[0].Nodes[0], taken[0].Message, also))
}
