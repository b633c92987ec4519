// Package nodename returns the display name of a node, for messages.
package nodename

import (
	"cmp"

	"github.com/miniswarm/miniswarm/cluster"
)

// Of returns a node's host name, or its id if the name is not known.
func Of(n *cluster.Node) string { return cmp.Or(n.Description.Hostname, n.ID) }

// In returns the name of the node with the id, or the id if the node was removed.
func In(snap *cluster.Snapshot, id string) string {
	if n := snap.Node(id); n != nil {
		return Of(n)
	}
	return id
}
