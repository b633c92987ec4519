package engineapi

import (
	"net/http"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// nodeWarnings tells which replicas a change of a node would part from their volumes. Nothing is stored.
func nodeWarnings(c Manager, w http.ResponseWriter, r *http.Request, req api.PlannedNode) error {
	snap, n, err := readObject[*cluster.Node](r.Context(), c, cluster.KindNode, req.ID)
	if err != nil {
		return err
	}
	if r.URL.Query().Has("losses") {
		losses := drainLosses(r.Context(), c, snap, n)
		return reply(w, http.StatusOK, api.NodeWarningsAnswer{Warnings: []string{}, Losses: losses})
	}
	warnings := append([]string{}, volumeplace.NodeWarnings(snap, n, req.Spec)...) // a list in JSON
	return reply(w, http.StatusOK, api.NodeWarningsAnswer{Warnings: warnings})
}
