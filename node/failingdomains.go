package node

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
)

// This file finds out why domains do not work, for 'miniswarm domain ls', 'miniswarm doctor' and deployments: replicas
// that listen on another port, failing requests, and reverse proxies that do not run.

// portsTimeout limits the wait for all nodes' responses about the ports of domains.
const portsTimeout = 2 * time.Second

// wrongPorts asks the nodes whether replicas listen on the ports of their domains.
func (lm *localManager) wrongPorts(ctx context.Context) (found []problems.Finding) {
	snap := lm.store.Snapshot()
	var mu sync.Mutex
	ofPorts := map[string][]string{} // by service; guarded by mu
	var g errgroup.Group
	g.SetLimit(concurrentReports)
	for svc := range snap.Services() {
		for _, nodeID := range checkup.NodesToAskForPorts(snap, svc) {
			g.Go(func() error {
				query := url.Values{"only": {"domains"}}
				for _, d := range domain.Of(&svc.Spec) {
					query.Add("domain-port", strconv.Itoa(int(d.Port)))
				}
				path := "/service-warnings/" + svc.ID + "?" + query.Encode()
				warnings, err := nodecall.Ask[[]string](ctx, lm.manager.Dial, nodeID, http.MethodPost, path, []string{})
				mu.Lock()
				defer mu.Unlock()
				ofPorts[svc.ID] = append(ofPorts[svc.ID], warnings...)
				return err
			})
		}
	}
	_ = g.Wait() // other checks name a node that does not respond
	for svc := range snap.Services() {
		found = append(found, checkup.WrongPorts(svc.Spec.Name, ofPorts[svc.ID])...)
	}
	return found
}

// FailingDomains implements engineapi.Manager.
func (c control) FailingDomains(ctx context.Context) (texts []string) {
	ctx, cancel := context.WithTimeout(ctx, portsTimeout)
	defer cancel()
	found := c.lm.wrongPorts(ctx)
	c.Usage(func(h *usage.History) {
		failing, _ := checkup.FailingDomains(h, c.lm.store.Snapshot(), time.Now())
		found = append(found, failing...)
	})
	for _, f := range found {
		texts = append(texts, f.Says+"\n  "+f.Cure)
	}
	return texts
}

// CheckProxies implements engineapi.Manager.
func (c control) CheckProxies(ctx context.Context) (all, takenPorts []api.ServiceWarning) {
	d := c.Dispatcher()
	if d == nil {
		return nil, nil
	}
	for _, p := range d.CheckProxies(ctx) {
		w := api.ServiceWarning{Nodes: []string{p.Hostname}, Message: p.Text, Note: p.Silent}
		if all = append(all, w); p.PortTaken {
			takenPorts = append(takenPorts, w)
		}
	}
	return all, takenPorts
}
