package node

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/node/health"
)

// statusPages returns the pages about this node: /metrics, /healthz, /readyz and /doctor. They are served on its
// socket, on a manager's cluster port, and to the leader through the node's session.
func (n *Node) statusPages() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", n.metrics.Handler())
	mux.Handle("GET /healthz", health.NewPage(n.healthChecks))
	mux.Handle("GET /readyz", health.NewPage(n.readyChecks))
	mux.HandleFunc("GET /doctor", func(w http.ResponseWriter, r *http.Request) { writeJSON(w, n.checkup(r.Context())) })
	mux.HandleFunc("GET /doctor/network", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, n.checkNewNode(r.Context()))
	})
	onLeader := func(respond func(context.Context, *localManager) any) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			lm := n.manager()
			if lm == nil || lm.manager.Dispatcher() == nil {
				apierror.Write(w, apierror.New(http.StatusMisdirectedRequest, "the cluster's leader is changing right now"))
				return
			}
			writeJSON(w, respond(r.Context(), lm))
		}
	}
	mux.Handle("GET /doctor/cluster", onLeader(func(ctx context.Context, lm *localManager) any {
		return lm.clusterCheckup(ctx)
	}))
	mux.Handle("GET /problems", onLeader(func(ctx context.Context, lm *localManager) any {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		list, _ := lm.problemCollector.survey(ctx)
		return append([]problems.Finding{}, list...)
	}))
	mux.HandleFunc("GET /versions", func(w http.ResponseWriter, _ *http.Request) {
		var mixed map[string][]string
		if lm := n.manager(); lm != nil {
			mixed = lm.mixedVersions()
		}
		writeJSON(w, mixed)
	})
	return mux
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v)
}
