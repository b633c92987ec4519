package volumeplace

import (
	"cmp"
	"fmt"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file recognizes the volumes of global services that disaster recovery ('recover --all') did not restore.
//
// For a replicated service, a waiting task shows that its data is missing. The tasks of a global service never wait for
// data, and are removed with their node. So the recovery marks the volume instead, with an entry for the old node in
// [cluster.Volume.Outdated].

// Unrestored reports whether the entry stands for a volume that a recovery has not brought back.
// Stored by 0.5: a move from the node to itself, in place of the field.
func Unrestored(o cluster.OutdatedVolume) bool { return o.Unrestored || o.Node == o.MovedTo }

// UnrestoredOn returns the old node's name and a hint on how to import or discard the data, if disaster recovery did
// not restore the volume from that node. Otherwise both are "".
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
