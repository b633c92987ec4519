package backup

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// Manifest describes a backup.
type Manifest struct {
	// Version is the version of miniswarm that wrote the backup, on manager NodeID.
	Version   string
	NodeID    string
	ClusterID string
	// Taken is the time of the backup, by the manager's clock.
	Taken time.Time
	// Index and Term are the position in the cluster's log. The backup has every write that was acknowledged before the
	// backup was requested.
	Index, Term uint64
	Members     []protocol.Member
	// Objects is the number of objects of each kind.
	Objects map[string]int
}

// Count returns the number of objects of each kind.
func Count(snap *cluster.Snapshot) map[string]int {
	n := map[string]int{}
	for _, k := range cluster.Kinds() {
		// Stored by 0.2: manifests without the kinds after KindConfig. Read compares them, so omit empty ones.
		if k != cluster.KindCluster && (k <= cluster.KindConfig || snap.Len(k) > 0) {
			n[k.String()] = snap.Len(k)
		}
	}
	return n
}
