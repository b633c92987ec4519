package proxy

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/probe"
)

// This file requests domains as a visitor would, so that the leader can tell whether an update has broken them. It
// builds a temporary proxy from the routing table, and connects to the replicas directly.

// ProbeDial connects to a replica. Nil stands for TCP.
type ProbeDial = func(context.Context, netip.AddrPort) (net.Conn, error)

// Probe returns for each domain the status that a visitor who passes its access restrictions would get from a proxy
// with this table. The requests appear in neither the metrics nor the access log.
func Probe(ctx context.Context, t Table, req domain.Probe, dial ProbeDial) []int {
	return probeAll(ctx, t, req, dial, openfiles.Own().Probes())
}

func probeAll(ctx context.Context, t Table, req domain.Probe, dial ProbeDial, atOnce int) []int {
	p := New(Options{})
	if dial != nil {
		p.dial = func(ctx context.Context, _, address string) (net.Conn, error) {
			to, _ := netip.ParseAddrPort(address) // it was printed from one
			return dial(ctx, to)
		}
	}
	t.Sites = nil
	_ = p.Apply(t) // only certificates can fail
	ctx = context.WithValue(ctx, dialLimit{}, 2*p.limits.dial)
	statuses := make([]int, len(req.Domains))
	var probes errgroup.Group
	probes.SetLimit(atOnce)
	for i, d := range req.Domains {
		probes.Go(func() error {
			statuses[i] = p.routes.Load().hosts[d.Name].probe(ctx, d, req.Handshake)
			return nil
		})
	}
	_ = probes.Wait() // no function returns an error
	return statuses
}

// probe follows redirects only within the domain's service, so that it passes the rules of no other. s may be nil.
func (s *host) probe(ctx context.Context, d cluster.Domain, handshake bool) int {
	first := s.route(cleanPath(d.Path))
	if first == nil || first.path != d.Path || first.listed.Name != d.Name { // it may be another service's
		return outcome.NoConnection
	}
	if first.rules != nil && first.rules.Closed {
		return outcome.Blocked
	}
	if handshake {
		return probe.Handshake(ctx, d, first.probeTargets())
	}
	last := first
	status := probe.Get(ctx, d, func(path string) ([]probe.Dial, string) {
		if last = s.route(cleanPath(path)); last != nil && last.service == first.service {
			return last.probeTargets(), last.strip
		}
		return nil, ""
	})
	if last == nil && first.strip != "" { // the application has left its prefix out of a redirect
		return http.StatusNotFound
	}
	return status
}

// probeTargets returns a few replicas in the order in which a request would try them.
func (r *route) probeTargets() (replicas []probe.Dial) {
	const maxTries = 8
	for tried := map[*replica]bool{}; len(tried) < maxTries; {
		to := r.choose(netip.Addr{}, tried, time.Now())
		if to == nil {
			break
		}
		tried[to] = true
		replicas = append(replicas, to.backend.Dial)
	}
	return replicas
}
