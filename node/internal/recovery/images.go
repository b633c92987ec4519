package recovery

import (
	"fmt"
	"path/filepath"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/imagestore"
	"github.com/miniswarm/miniswarm/internal/plural"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// imageWarnings says how many of the cluster's images this machine lacks.
func imageWarnings(snap *cluster.Snapshot, stateDir string) []string {
	dir := filepath.Join(stateDir, statedir.ImagesDir)
	lacking := imagestore.Lacking(dir, snap)
	if lacking == 0 {
		return nil
	}
	return []string{fmt.Sprintf("this machine lacks %s that the cluster keeps, and a backup has none: push them or "+
		"deploy their stacks again, or copy the files in %s from a former manager before it rejoins",
		plural.Count(lacking, "image"), dir)}
}
