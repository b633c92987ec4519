package proxyhost

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/https/proxy"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// ServeProbe handles the leader's request to probe domains, by which it checks whether an update has broken them. It
// uses the routing table of this node's reverse proxy, and responds with one status per domain.
func (h *Host) ServeProbe(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	t := h.next.table
	h.mu.Unlock()
	var probe domain.Probe
	if json.NewDecoder(r.Body).Decode(&probe) != nil || !t.known() {
		http.Error(w, "its proxy cannot be probed yet", http.StatusServiceUnavailable)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), probe.Limit)
	defer cancel()
	statuses := proxy.Probe(ctx, *t.forProxies(), probe, h.cfg.Simulation.Dial)
	_ = json.NewEncoder(w).Encode(statuses) // the leader may have gone
}
