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

// serveMissingPaths tells the leader which of some sources of bind mounts do not exist on this node. The daemon sees
// the same files as the engine: secrets need that, too.
func serveMissingPaths(w http.ResponseWriter, r *http.Request) {
	var paths []string
	if err := json.NewDecoder(r.Body).Decode(&paths); err != nil {
		http.Error(w, "cannot read the list of bind mount sources: "+err.Error(), http.StatusBadRequest)
		return
	}
	missing := make(chan []string, 1)
	go func() { // ends when the file system answers; a network mount that hangs must not keep the session open
		missing <- slices.DeleteFunc(paths, func(path string) bool {
			_, err := os.Stat(path)
			return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
		})
	}()
	select {
	case paths := <-missing:
		_ = json.NewEncoder(w).Encode(paths) // the leader does without an answer
	case <-r.Context().Done():
	}
}
