package agent

import (
	"encoding/json"
	"net/http"

	cerrdefs "github.com/containerd/errdefs"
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
