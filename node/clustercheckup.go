package node

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/release"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
)

// concurrentReports is how many nodes run their own checks at a time.
const concurrentReports = 32

// clusterCheckup runs the cluster-wide checks of 'miniswarm doctor' on the leader, and collects the report of each
// Ready node's own checks. Unnamed volumes are Docker's anonymous volumes.
func (lm *localManager) clusterCheckup(ctx context.Context) problems.Cluster {
	snap := lm.store.Snapshot()
	clocks := map[string]time.Duration{}
	if d := lm.manager.Dispatcher(); d != nil {
		clocks = d.ClockOffsets()
	}
	var mu sync.Mutex // guards c until all nodes have responded
	var c problems.Cluster
	gctx, cancel := context.WithTimeout(ctx, timedcheck.ClusterLimit)
	defer cancel()
	var g errgroup.Group
	g.SetLimit(concurrentReports)
	g.Go(func() error {
		found := checkup.ExternalCAs(lm.manager.ProbeExternalCAs(gctx), snap, lm.store.Members())
		mu.Lock()
		defer mu.Unlock()
		c.Findings = append(c.Findings, found...)
		return nil
	})
	var wrongPorts []problems.Finding
	g.Go(func() error {
		ctx, cancel := context.WithTimeout(gctx, timedcheck.ResponseLimit)
		defer cancel()
		if wrongPorts = lm.wrongPorts(ctx); ctx.Err() != nil {
			wrongPorts = append(wrongPorts, timedcheck.TimedOut("domains", "a node's check of the domains' ports timed out"))
		}
		return nil
	})
	var unnamed []volumereport.Unnamed
	var slowVolumes []string // names of nodes
	for n := range snap.Nodes() {
		if n.Status.State != swarm.NodeStateReady {
			continue
		}
		g.Go(func() error {
			found, timedOut := checkup.AskForUnnamed(gctx, lm.manager.Dial, n.ID)
			mu.Lock()
			defer mu.Unlock()
			unnamed = append(unnamed, found...)
			if timedOut {
				slowVolumes = append(slowVolumes, n.Name())
			}
			return nil
		})
		g.Go(func() error {
			r, err := lm.problemCollector.ask(gctx, snap, n.ID)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				c.Findings = append(c.Findings, checkup.Unreported(n, clocks[n.ID], err))
				return nil
			}
			c.Nodes = append(c.Nodes, r)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	slices.SortFunc(c.Nodes, func(a, b problems.Report) int {
		return strings.Compare(a.Hostname+a.NodeID, b.Hostname+b.NodeID)
	})
	volumes := volumelist.Of(snap, time.Now())
	volumes.Complete(ctx, lm.manager.Dial, volumereport.Query{})
	now := time.Now()
	standing, _ := lm.problemCollector.findings(snap, volumes, now)
	c.Findings = slices.Concat(
		checkup.Shortened(standing),
		checkup.Subnets(snap),
		checkup.RootRotation(snap, now),
		checkup.Versions(lm.mixedVersions()),
		checkup.Autoscaling(snap, lm.manager.Autoscaling),
		wrongPorts,
		checkup.UnnamedVolumes(snap, unnamed),
		checkup.FailingOver(snap),
		checkup.SetAside(snap, volumes),
		checkup.UncheckedVolumes(volumes, slowVolumes),
		checkup.TooOld(snap),
		checkup.Labels(snap),
		checkup.Balancing(snap),
		checkup.ReplicatedStores(snap),
		checkup.FailoverCapacity(snap, now),
		c.Findings)
	problems.Sort(c.Findings)
	return c
}

// mixedVersions returns the nodes by version, if they differ. A manager that does not lead knows only their feature
// levels.
func (lm *localManager) mixedVersions() map[string][]string {
	var reported map[string]string
	if d := lm.manager.Dispatcher(); d != nil {
		reported = d.Versions()
	}
	return release.Mixed(lm.store.Snapshot(), reported)
}

// nodeReport lets a node check itself.
func (lm *localManager) nodeReport(ctx context.Context, nodeID string) (problems.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, timedcheck.ReportLimit)
	defer cancel()
	r, err := nodecall.Ask[problems.Report](ctx, lm.manager.Dial, nodeID, http.MethodGet, protocol.PathNode+"/doctor", nil)
	if err != nil {
		return r, cmp.Or(ctx.Err(), err) // a timeout may show as a closed stream
	}
	return r, nil
}
