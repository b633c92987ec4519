package agent

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"syscall"
)

// servePathQuery returns a handler that runs inspect on the bind mount sources that the leader lists. It assumes that
// the daemon and the engine see the same file system, as mounting secrets does.
func servePathQuery[Q, T any](inspect func(context.Context, Q) T) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var query Q
		if err := json.NewDecoder(r.Body).Decode(&query); err != nil {
			http.Error(w, "cannot read the list of bind mount sources: "+err.Error(), http.StatusBadRequest)
			return
		}
		responses := make(chan T, 1)
		// This ends when the file system responds. A network mount that hangs must not keep the session open.
		go func() { responses <- inspect(r.Context(), query) }()
		select {
		case response := <-responses:
			_ = json.NewEncoder(w).Encode(response) // the leader tolerates a missing response
		case <-r.Context().Done():
		}
	}
}

func (a *Agent) missingPaths(ctx context.Context, paths []string) []string {
	return slices.DeleteFunc(a.withoutUnmounted(ctx, paths), mayExist)
}

func mayExist(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
}
