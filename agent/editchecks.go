package agent

import (
	"encoding/json"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// serveEditChecks tells the leader what becomes of the edits of some volumes.
func serveEditChecks(project *projectmounts.Store) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var requests map[string]api.EditRequest // by volume
		if err := json.NewDecoder(r.Body).Decode(&requests); err != nil {
			http.Error(w, "cannot read the list of volumes: "+err.Error(), http.StatusBadRequest)
			return
		}
		checks := make(map[string]api.EditCheck)
		for name, req := range requests {
			checks[name] = project.CheckEdit(r.Context(), name, req)
		}
		_ = json.NewEncoder(w).Encode(checks) // the leader does without a response
	}
}
