package agent

import (
	"path/filepath"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/internal/projectmounts"
)

// newProjectStore returns the place of the files that deployments send along.
func newProjectStore(cfg Config, blobs projectmounts.Blobs) *projectmounts.Store {
	var volumes projectmounts.Volumes
	if cfg.VolumeCopies != nil {
		volumes = docker.CopyEngine{Adapter: cfg.VolumeCopies}
	}
	dir, _ := filepath.Abs(filepath.Join(cfg.StateDir, "files")) // the engine refuses a path that is not absolute
	return projectmounts.New(dir, blobs, volumes)
}
