package agent

import (
	"encoding/json"
	"net/http"

	"github.com/miniswarm/miniswarm/agent/docker"
)

// serveNodeNetworks tells the leader which of the engine's networks a stack could declare as external.
func (a *Agent) serveNodeNetworks(w http.ResponseWriter, r *http.Request) {
	drivers, err := docker.NodeNetworks(r.Context(), a.cfg.Engine)
	if err != nil {
		writeEngineError(w, err)
		return
	}
	_ = json.NewEncoder(w).Encode(drivers) // the leader tolerates a missing response
}
