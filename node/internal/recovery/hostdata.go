package recovery

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file has what 'recover --all' does differently for the hosts' directories and files (package hostdata).

// localName returns the name of a restored volume. A trial puts host data into a plain volume, so that it writes
// nothing outside the engine. The other name keeps that volume out of the way of a real recovery.
func (w *fullBackup) localName(v archive.Volume) string {
	if w.trial && v.Path != "" {
		return v.Name + "-trial"
	}
	return v.Name
}

func (w *fullBackup) goesToPath(v archive.Volume) bool { return v.Path != "" && !w.trial }

// setPaths tells the destination where host data goes, and returns the size of the other volumes. The paths come from
// the services' specs, where an administrator has put them.
func (w *fullBackup) setPaths(snap *cluster.Snapshot, to Volumes) (otherBytes int64, _ error) {
	for _, v := range w.volumes {
		if !w.goesToPath(v) {
			otherBytes += v.Size
			continue
		}
		p, _ := volumecopy.FindHostPath(snap, v.Name)
		if p.Path != v.Path {
			return 0, fmt.Errorf("no service in the backup has volume %s; use another backup", v.Title())
		}
		to.AtPath(p, v.Size)
	}
	return otherBytes, nil
}

// occupiedError refuses paths with files, as in a fresh clone of the project. It returns nil if there are none.
func occupiedError(paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	var commands strings.Builder
	for _, path := range paths {
		if target, err := filepath.EvalSymlinks(path); err == nil {
			path = target // without its link, the data would be restored to another disk
		}
		fmt.Fprintf(&commands, "  mv -nT '%s' '%[1]s.before-recovery'\n", strings.ReplaceAll(path, "'", `'\''`))
	}
	return fmt.Errorf("this machine has files at paths that the backup restores, and a recovery never overwrites "+
		"those. Move them away, or empty a path that is a mount point:\n%s"+
		"Where a link leads to one, create it empty. Then run the command again", &commands)
}

// addNestedPlaces adds the volumes whose host paths are within one that continues on this machine.
func addNestedPlaces(snap *cluster.Snapshot, places map[volumeplace.Place]bool) {
	for place, continues := range maps.Clone(places) {
		outer, isHostData := hostdata.Find(snap, place.Volume)
		n := snap.Node(place.Node)
		if !continues || !isHostData || n == nil {
			continue
		}
		for _, v := range n.Volumes() {
			inner, ok := hostdata.Find(snap, v.Name)
			if ok && pathname.Within(inner.Path, outer.Path) && !snap.Volume(v.Name).OutdatedOn(n.ID) {
				places[volumeplace.Place{Volume: v.Name, Node: n.ID}] = true
			}
		}
	}
}
