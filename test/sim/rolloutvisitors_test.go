package sim

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

const (
	visitInterval = 400 * time.Millisecond
	// visitTimeout is how long a visitor waits for a response.
	visitTimeout = 20 * time.Second
	// proxyRetries is how long the proxy looks for a replica, except in a handover.
	proxyRetries = 5 * time.Second
)

// visit is what one visitor got.
type visit struct {
	image   string // of the replica that got the request, if any
	problem string // "" for the right page
}

// visitors send requests to web, through the routing tables of all nodes.
type visitors struct {
	w *world
	c rolloutCase

	mu     sync.Mutex
	visits map[visit]int // guarded by mu
}

// during sends visitors while do runs, and returns how many got what.
func (v *visitors) during(ctx context.Context, do func()) map[visit]int {
	v.visits = map[visit]int{}
	ctx, stop := context.WithCancel(ctx)
	var open sync.WaitGroup
	open.Go(func() {
		for n := 0; isExposed(v.c) && pause(ctx, visitInterval) == nil; n++ {
			open.Go(func() { v.record(v.browse(v.w.hosts[n%len(v.w.hosts)], n/len(v.w.hosts))) })
		}
	})
	do()
	stop()
	open.Wait()
	return v.visits
}

func (v *visitors) record(got visit) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.visits[got]++; v.visits[got] == 1 {
		v.w.trace("a first visitor gets %s from %s", cmp.Or(got.problem, "the page"), cmp.Or(got.image, "the node"))
	}
}

// browse loads the front page through a node. turn chooses among the replicas.
func (v *visitors) browse(h *host, turn int) visit {
	to, name := v.connect(h, turn)
	if to == nil {
		return visit{problem: "no connection"}
	}
	req := pageRequest{host: name, path: "/"}
	for range 20 {
		switch p := to.respond(req); {
		case p.delay > visitTimeout:
			return visit{to.image, "no response"}
		case p.location != "":
			req.path, req.cookie = p.location, cmp.Or(p.cookie, req.cookie)
		case p.status == http.StatusOK, p.status == v.c.status:
			return visit{image: to.image}
		default:
			return visit{to.image, fmt.Sprint("status ", p.status)}
		}
	}
	return visit{to.image, "a redirect loop"}
}

func (v *visitors) connect(h *host, turn int) (to *replica, domain string) {
	for began := time.Now(); ; time.Sleep(time.Second) {
		var wait time.Duration
		if hasDomain(v.c) {
			to, domain, wait = v.throughProxy(h, turn)
		} else {
			to, wait = v.throughMesh(h, turn)
		}
		if to != nil || time.Since(began) >= wait {
			return to, domain
		}
	}
}

// throughProxy tries each replica in the proxy's table. If none accepts, it returns how long the request waits.
func (v *visitors) throughProxy(h *host, turn int) (_ *replica, domain string, wait time.Duration) {
	for _, route := range h.proxy.Load().Routes {
		for i := range route.Replicas {
			listed := route.Replicas[(turn+i)%len(route.Replicas)]
			if to := v.w.programs.at(listed.Addr.Addr()); !listed.Draining && to.accepts(listed.Addr.Port()) {
				return to, route.Name, 0
			}
		}
		if wait = proxyRetries; route.Handover {
			wait = protocol.HandoverLimit
		}
	}
	return nil, "", wait
}

// throughMesh tries one backend of the published port, as the kernel does.
func (v *visitors) throughMesh(h *host, turn int) (_ *replica, wait time.Duration) {
	table := h.mesh.table()
	for _, port := range table.Ports {
		if port.Published != publishedPort {
			continue
		}
		backends := slices.DeleteFunc(slices.Clone(port.Backends), func(b plan.Backend) bool { return b.Draining })
		if len(backends) > 0 {
			b := backends[turn%len(backends)]
			if to := v.w.programs.at(b.Addr); to.accepts(cmp.Or(b.Target, port.Target)) {
				return to, 0
			}
		}
		if slices.Contains(table.Held, port.ServiceID) {
			wait = protocol.HandoverLimit
		}
	}
	return nil, wait
}
