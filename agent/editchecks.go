package agent

import (
	"encoding/json"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// serveEditChecks tells the leader, for each requested volume, whether changes to the project directory that filled the
// volume can be applied, and which paths are skipped. Such a change, an "edit", comes from a later deployment of the
// Compose project; see projectfiles.go.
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
		_ = json.NewEncoder(w).Encode(checks) // the leader tolerates a missing response
	}
}
