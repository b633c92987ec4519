// Package siteprobe finds out what visitors get at the domains of a stack. Package domaincheck evaluates the results.
package siteprobe

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

const (
	// QuickLimit limits a probe for which a command waits before it has changed anything.
	QuickLimit = 5 * time.Second
	// nodeTimeout is how much longer than its probes a node may take.
	nodeTimeout = 3 * time.Second
)

// Send requests each domain and HTTP port once. An error is about the domains, which are then [outcome.NotProbed].
func Send(ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, probe domain.Probe) ([]int, error) {
	statuses := make([]int, len(probe.Domains))
	var ports sync.WaitGroup
	var domainIndexes []int
	forProxy := probe
	forProxy.Domains = nil
	for i, d := range probe.Domains {
		if d.IsPort() {
			ports.Go(func() { statuses[i] = askReplica(ctx, dial, snap, d, probe.Limit) })
		} else {
			forProxy.Domains, domainIndexes = append(forProxy.Domains, d), append(domainIndexes, i)
		}
	}
	ofDomains, err := askProxy(ctx, dial, snap, forProxy)
	for i, status := range ofDomains {
		statuses[domainIndexes[i]] = status
	}
	ports.Wait()
	return statuses, err
}

// askProxy has a node's proxy request each domain once. After an error, all statuses are [outcome.NotProbed].
func askProxy(ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, probe domain.Probe) ([]int, error) {
	if len(probe.Domains) == 0 {
		return nil, nil
	}
	notProbed := slices.Repeat([]int{outcome.NotProbed}, len(probe.Domains))
	nodes := slices.DeleteFunc(slices.Collect(snap.Nodes()), func(n *cluster.Node) bool {
		return n.Status.State != swarm.NodeStateReady || n.NoDataPlane || n.TooOld()
	})
	if len(nodes) == 0 {
		return notProbed, errors.New("no node with a proxy is ready")
	}
	ctx, cancel := context.WithTimeout(ctx, probe.Limit+nodeTimeout)
	defer cancel()
	probe.Exact = true
	n := nodes[rand.IntN(len(nodes))] // so that the trouble of one node decides nothing
	statuses, err := nodecall.Ask[[]int](ctx, dial, n.ID, http.MethodPost, domain.ProbePath, probe)
	if err == nil && len(statuses) != len(probe.Domains) {
		err = errors.New("its response is incomplete")
	}
	if err != nil {
		return notProbed, fmt.Errorf("cannot ask node %s: %w", n.Name(), err)
	}
	return statuses, nil
}

// Before returns the status of each domain by URL, for a change that is about to begin. Two of three probes decide, so
// that one lost or lucky response does not. A site that hangs gets only two, because the change may be its repair.
func Before(ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, domains []cluster.Domain) map[string]int {
	const tries = 3
	before, began := make(map[string]int), time.Now()
	for _, d := range domains {
		before[d.URL()] = outcome.NotProbed
	}
	for try := 1; try <= tries; try++ {
		limit := min(time.Duration(try)*QuickLimit, outcome.SlowestPage) // an idle program may be slow to wake up
		statuses, err := Send(ctx, dial, snap, domain.Probe{Domains: domains, Limit: limit})
		if err != nil {
			continue
		}
		var open []cluster.Domain
		for i, d := range domains {
			last := before[d.URL()]
			if statuses[i] == outcome.NotProbed { // a port's node has not responded
				open = append(open, d)
				continue
			}
			if statuses[i] != last {
				open = append(open, d)
			}
			if try == tries || !outcome.Worse(last, statuses[i]) {
				before[d.URL()] = statuses[i]
			}
		}
		if time.Since(began) >= outcome.SlowestPage {
			break
		}
		domains = open
	}
	return before
}

// ExpectsTLS reports whether a domain's port responds to a TLS handshake. A plain server may log that as an error.
func ExpectsTLS(ctx context.Context, dial nodecall.Dial, snap *cluster.Snapshot, d cluster.Domain) bool {
	statuses, _ := Send(ctx, dial, snap, domain.Probe{Domains: []cluster.Domain{d}, Limit: time.Second, Handshake: true})
	return statuses[0] == outcome.ExpectsTLS
}
