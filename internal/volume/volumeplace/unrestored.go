package volumeplace

import (
	"cmp"
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
)

// No task of a global service waits for data, or outlasts its node. So where 'recover --all' has not restored such a
// volume, the volume's record gets an entry for the old node.

// Unrestored reports whether the entry stands for a volume that a recovery has not brought back. Version 0.5
// had no field for that, and recorded only a move from the node to itself.
func Unrestored(o cluster.OutdatedVolume) bool { return o.Unrestored || o.Node == o.MovedTo }

// UnrestoredOn returns the name of the old node, and what to do, if a recovery has not brought back the volume from
// there. Otherwise both are "".
func UnrestoredOn(snap *cluster.Snapshot, p Place) (node, hint string) {
	v := cmp.Or(snap.Volume(p.Volume), &cluster.Volume{})
	for _, o := range v.Outdated {
		if o.Node == p.Node && Unrestored(o) {
			node = cmp.Or(v.Hostnames[p.Node], p.Node)
			return node, fmt.Sprintf("run 'miniswarm volume import %[1]s NODE --from-backup FILE --key-file KEY "+
				"--from-node %[2]s' with a backup from before the recovery; to discard that data, "+
				"run 'miniswarm volume rm --force --node %[3]s %[1]s'", p.Volume, node, p.Node)
		}
	}
	return "", ""
}
