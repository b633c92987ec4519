package contents

import (
	"slices"

	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file decides which volumes must be from the same point in time. Their writers pause together.

// join puts a volume into one group with those that share a service or a replicated store with it, on any node. A
// member that is saved later than the majority has commits that they lack, and may be unable to rejoin them.
func (p *Plan) join(groups [][]archive.Volume, v archive.Volume) [][]archive.Volume {
	shares := func(other archive.Volume) bool {
		ties := func(u use) bool {
			isConfigElsewhere := v.NodeID != other.NodeID && u.isConfigFile()
			return !u.host.ReadOnly && !isConfigElsewhere
		}
		return slices.ContainsFunc(p.uses[v.Name], func(a use) bool {
			return ties(a) && slices.ContainsFunc(p.uses[other.Name], func(b use) bool { return ties(b) && a.owner == b.owner })
		})
	}
	var joined []archive.Volume
	groups = slices.DeleteFunc(groups, func(group []archive.Volume) bool {
		linked := slices.ContainsFunc(group, shares)
		if linked {
			joined = append(joined, group...)
		}
		return linked
	})
	return append(groups, append(joined, v))
}

func (u use) isConfigFile() bool {
	isHostConfig := u.host.File && replicadata.IsConfigFile(u.host.Path)
	return u.replica.Config || isHostConfig
}
