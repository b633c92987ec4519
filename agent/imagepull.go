package agent

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// maxPullRequest leaves room for long credentials.
const maxPullRequest = 1 << 20

// serveImagePull pulls a replica's image in advance, before a drain or volume move brings the replica to this node.
func serveImagePull(rt *docker.Runtime) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var image volumecopy.Image
		if err := json.NewDecoder(io.LimitReader(r.Body, maxPullRequest)).Decode(&image); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		switch err := rt.Images.Prefetch(r.Context(), image.Name, image.Auth, rt.Offline); {
		case err == nil:
			w.WriteHeader(http.StatusNoContent)
		case errors.Is(err, engineclient.ErrUnavailable) || r.Context().Err() != nil:
			http.Error(w, err.Error(), http.StatusBadGateway)
		default:
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		}
	}
}
