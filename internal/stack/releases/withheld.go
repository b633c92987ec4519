package releases

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
)

// A withheld edit is a change to a project directory that a deployment could not apply to the directory's volume.

// maxWithheld bounds what a client can store in a release.
const maxWithheld = 32

// addWithheld returns the withheld edits of a release with those of a later report, which replace any of their volume.
func (s *Stack) addWithheld(stored, reported []cluster.WithheldEdit) []cluster.WithheldEdit {
	if len(reported) == 0 {
		return stored
	}
	all := slices.Clone(stored)
	for _, w := range reported {
		edit := cluster.WithheldEdit{Volume: shortened(w.Volume), Directory: shortened(w.Directory)}
		for _, file := range w.Files[:min(len(w.Files), cluster.MaxWithheldFiles)] {
			edit.Files = append(edit.Files, shortened(file))
		}
		if i := slices.IndexFunc(all, func(o cluster.WithheldEdit) bool { return o.Volume == edit.Volume }); i >= 0 {
			all[i] = edit
		} else if len(all) < maxWithheld {
			all = append(all, edit)
		}
	}
	return all
}
