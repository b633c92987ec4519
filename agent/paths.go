package agent

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"syscall"
)

// servePaths serves the leader's request about some sources of bind mounts. The daemon sees the same files as the
// engine: secrets need that, too.
func servePaths[T any](inspect func(paths []string) T) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var paths []string
		if err := json.NewDecoder(r.Body).Decode(&paths); err != nil {
			http.Error(w, "cannot read the list of bind mount sources: "+err.Error(), http.StatusBadRequest)
			return
		}
		responses := make(chan T, 1)
		// This ends when the file system responds. A network mount that hangs must not keep the session open.
		go func() { responses <- inspect(paths) }()
		select {
		case response := <-responses:
			_ = json.NewEncoder(w).Encode(response) // the leader does without a response
		case <-r.Context().Done():
		}
	}
}

func missingPaths(paths []string) []string {
	return slices.DeleteFunc(paths, func(path string) bool {
		_, err := os.Stat(path)
		return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
	})
}
