package node

import (
	"log/slog"
	"net/http"
	"path/filepath"

	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// openImages opens this manager's copies of the stored images, which managers keep in place of a registry. The image
// store reaches the other managers' copies over their cluster ports.
func openImages(m *membership, state imagestore.State) *imagestore.Store {
	return imagestore.Open(imagestore.Config{
		Dir: filepath.Join(m.node.cfg.StateDir, statedir.ImagesDir), NodeID: m.nodeID, State: state, Logger: m.logger,
		Transport: func(nodeID string) http.RoundTripper { return m.transports.to(nodeID) },
	})
}

// deleteImages deletes a former manager's copies of the stored images. What remains costs only space.
func deleteImages(stateDir string, logger *slog.Logger) {
	if err := imagestore.Delete(filepath.Join(stateDir, statedir.ImagesDir)); err != nil {
		logger.Warn("cannot delete a manager's images", "err", err, "todo", "delete the directory: a worker needs none")
	}
}
