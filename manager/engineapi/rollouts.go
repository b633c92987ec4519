package engineapi

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/nodename"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// A page has probeLimit to answer, and slowProbeLimit if the query has slow=true.
const probeLimit, slowProbeLimit = 5 * time.Second, 15 * time.Second

// probeStack answers with what visitors get at the domains of a stack.
func probeStack(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	if err := snap.CheckFeature(cluster.FeatureDomainCheck); err != nil { // a failure could not be remembered
		return apierror.NoHistory.Mark(apierror.Conflict("%v", err))
	}
	domains, answers := releases.Of(snap, r.PathValue("id"), time.Now()).Domains()
	if len(domains) == 0 {
		return reply(w, http.StatusOK, answers)
	}
	nodes := slices.DeleteFunc(slices.Collect(snap.Nodes()), func(n *cluster.Node) bool {
		return n.Status.State != swarm.NodeStateReady || n.NoDataPlane ||
			n.FeatureLevel() < cluster.FeatureDomainCheck.Level
	})
	if len(nodes) == 0 {
		return apierror.Unavailable("no node with a proxy is ready")
	}
	probe := domain.Probe{Domains: domains, Limit: probeLimit}
	if r.URL.Query().Get("slow") == "true" {
		probe.Limit = slowProbeLimit
	}
	ctx, cancel := context.WithTimeout(r.Context(), probe.Limit+proxyCheckTimeout)
	defer cancel()
	n := nodes[rand.IntN(len(nodes))] // so that the trouble of one node decides nothing
	statuses, err := nodecall.Ask[[]int](ctx, c.Dial, n.ID, http.MethodPost, domain.ProbePath, probe)
	if err == nil && len(statuses) != len(answers) {
		err = errors.New("its answer is incomplete")
	}
	if err != nil {
		return apierror.Unavailable("cannot ask node %s: %v", nodename.Of(n), err)
	}
	for i, status := range statuses {
		answers[i].Status = status
	}
	return reply(w, http.StatusOK, answers)
}
