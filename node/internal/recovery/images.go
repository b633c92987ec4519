package recovery

import (
	"fmt"
	"path/filepath"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/plural"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// imageWarnings says how many of the cluster's images this machine lacks, and what it has of others.
func imageWarnings(snap *cluster.Snapshot, stateDir string) (warnings []string) {
	dir := filepath.Join(stateDir, statedir.ImagesDir)
	if n := imagestore.Lacking(dir, snap); n > 0 {
		warnings = append(warnings, fmt.Sprintf("this machine lacks %s that the cluster keeps, and a backup has none: "+
			"push them or deploy their stacks again, or copy the files in %s from a former manager before it rejoins",
			plural.Count(n, "image"), dir))
	}
	if n := imagestore.Unrecorded(dir, snap); n > 0 {
		warnings = append(warnings, fmt.Sprintf("%s has %s of images that the recovered cluster does not know, such "+
			"as those pushed after the backup; they are deleted an hour after the daemon starts: "+
			"push them or deploy their stacks again, or copy the directory first", dir, plural.Count(n, "file")))
	}
	return warnings
}
