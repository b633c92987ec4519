package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/usage"
	"github.com/miniswarm/miniswarm/internal/volumelist"
	"github.com/miniswarm/miniswarm/internal/volumereport"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
)

const (
	// reportTimeout is how long a node has for its own checks, concurrentReports how many nodes run them at a time.
	reportTimeout     = 15 * time.Second
	concurrentReports = 32
)

// clusterCheckup checks the cluster on its leader, and lets all nodes check themselves.
func (lm *localManager) clusterCheckup(ctx context.Context) doctor.Cluster {
	snap := lm.store.Snapshot()
	clocks := map[string]time.Duration{}
	if d := lm.manager.Dispatcher(); d != nil {
		clocks = d.ClockOffsets()
	}
	var mu sync.Mutex // guards c until all nodes have answered
	var c doctor.Cluster
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentReports)
	g.Go(func() error {
		found := checkup.ExternalCAs(lm.manager.ProbeExternalCAs(gctx), snap, lm.store.Members())
		mu.Lock()
		defer mu.Unlock()
		c.Findings = append(c.Findings, found...)
		return nil
	})
	for n := range snap.Nodes() {
		if n.Status.State != swarm.NodeStateReady {
			continue
		}
		g.Go(func() error {
			r, err := lm.nodeReport(gctx, n.ID)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				c.Findings = append(c.Findings, checkup.Unreported(n, clocks[n.ID], err))
				return nil
			}
			checkup.NamePeers(snap, r.Findings)
			c.Nodes = append(c.Nodes, r)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	slices.SortFunc(c.Nodes, func(a, b doctor.Report) int {
		return strings.Compare(a.Hostname+a.NodeID, b.Hostname+b.NodeID)
	})
	volumes := volumelist.Of(snap, time.Now())
	volumes.Complete(ctx, lm.manager.Dial, volumereport.Question{})
	now := time.Now()
	lm.manager.Usage(func(h *usage.History) { c.Findings = append(c.Findings, checkup.Load(h, snap, now)...) })
	c.Findings = slices.Concat(
		checkup.Quorum(lm.store.Status(), snap),
		checkup.Nodes(snap),
		checkup.Subnets(snap),
		checkup.RootRotation(snap, now),
		checkup.Versions(c.Nodes),
		checkup.Services(snap, now),
		checkup.Autoscaling(snap, lm.manager.Autoscaling),
		checkup.Volumes(snap, volumes),
		checkup.Images(snap, now),
		checkup.Domains(snap, now),
		checkup.NodesWithoutProxy(snap),
		checkup.Labels(snap),
		checkup.Balancing(snap),
		checkup.Notifications(snap, lm.reporter.Refused()),
		checkup.SpareCapacity(snap, now),
		c.Findings)
	doctor.Sort(c.Findings)
	return c
}

// nodeReport lets a node check itself, through a stream that the node has opened.
func (lm *localManager) nodeReport(ctx context.Context, nodeID string) (r doctor.Report, err error) {
	ctx, cancel := withTimeout(ctx, reportTimeout)
	defer cancel()
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return lm.manager.Dial(ctx, nodeID)
		},
	}
	url := "http://" + nodeID + protocol.PathNode + "/doctor"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return r, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return r, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return r, fmt.Errorf("the node answered %s", resp.Status)
	}
	return r, json.NewDecoder(resp.Body).Decode(&r)
}
