package agent

import (
	"encoding/json"
	"net/http"

	cerrdefs "github.com/containerd/errdefs"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// serveImageQuery tells the leader whether this node's engine has an image. The leader asks before it refuses an image
// that its registry does not have.
func (a *Agent) serveImageQuery(w http.ResponseWriter, r *http.Request) {
	_, err := a.cfg.Engine.Image(r.Context(), r.URL.Query().Get("name"))
	if err != nil && !cerrdefs.IsNotFound(err) {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	_ = json.NewEncoder(w).Encode(struct{ Missing bool }{err != nil}) // fails only if the leader is gone
}

// serveImageVolumes tells the leader the VOLUME paths of each requested image that is on this node. engine may be nil.
func serveImageVolumes(engine *engineclient.Adapter) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var images []string
		if err := json.NewDecoder(r.Body).Decode(&images); err != nil || engine == nil {
			http.Error(w, "cannot look up the images", http.StatusBadRequest)
			return
		}
		known := make(map[string][]string)
		for _, ref := range images {
			if paths, err := engineclient.ImageVolumes(r.Context(), engine, ref); err == nil {
				known[ref] = paths
			}
		}
		_ = json.NewEncoder(w).Encode(known) // fails only if the leader is gone
	}
}
