package storedimages

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
)

// NoZstd ends a sentence about an engine for which [LacksZstd] holds.
const NoZstd = "cannot unpack the image's zstd layers: upgrade it to 23 or newer, or build with compression=gzip"

// LacksZstd reports whether an engine of that version is known to fail on layers that are compressed with zstd.
func LacksZstd(version string) bool {
	first, _, _ := strings.Cut(version, ".")
	major, err := strconv.Atoi(first)
	return err == nil && major < 23
}

// EngineNotes names the nodes that cannot unpack an image with these blobs.
func EngineNotes(snap *cluster.Snapshot, blobs []cluster.Blob) []string {
	if !slices.ContainsFunc(blobs, func(b cluster.Blob) bool { return strings.HasSuffix(b.MediaType, "zstd") }) {
		return nil
	}
	var names []string
	for n := range snap.Nodes() {
		if LacksZstd(n.Description.Engine.EngineVersion) {
			names = append(names, n.Name())
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{fmt.Sprintf("The Docker Engine of %s %s.", strings.Join(names, ", "), NoZstd)}
}
