// Package volumearchive is the leader's part of volume export and import: it chooses the node, refuses what would lose
// or confuse data, and relays the archive between the command and the node.
package volumearchive

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// origin is what an export reads.
type origin struct {
	node    string
	standby bool
}

// chooseOrigin selects the data to export. It takes an old copy only with standby, or if ref names its node. ref may be
// empty.
func chooseOrigin(snap *cluster.Snapshot, name, ref string, standby bool) (origin, error) {
	v := snap.Volume(name)
	var copies []string
	if v != nil {
		for _, c := range v.Copies {
			if !c.Taken.IsZero() {
				copies = append(copies, c.Node)
			}
		}
	}
	if ref != "" {
		n, err := objects.FindLiveNode(snap, ref)
		if err != nil {
			return origin{}, err
		}
		_, has := n.Volume(name)
		return origin{n.ID, standby || !has && slices.Contains(copies, n.ID)}, checkReachable(snap, n.ID)
	}
	nodes, what := snap.VolumeNodes(name), "volume "+name
	if standby {
		nodes, what = copies, "a standby copy of "+what
	}
	hint := ""
	if !standby && len(copies) > 0 {
		hint = fmt.Sprintf("; to export the standby copy, add --spare --node %s", snap.NodeName(copies[0]))
	}
	switch len(nodes) {
	case 0:
		return origin{}, apierror.New(http.StatusNotFound,
			"no node has reported %s; 'miniswarm volume ls' shows all volumes%s", what, hint)
	case 1:
		if err := checkReachable(snap, nodes[0]); err != nil {
			return origin{}, apierror.Unavailable("cannot export %s: %v%s", what, err, hint)
		}
		return origin{nodes[0], standby}, nil
	}
	return origin{}, apierror.Conflict("%s is on several nodes (%s); choose one with --node", what, names(snap, nodes))
}

func names(snap *cluster.Snapshot, nodes []string) string {
	var all []string
	for _, id := range nodes {
		all = append(all, snap.NodeName(id))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func checkReachable(snap *cluster.Snapshot, id string) error {
	switch n := snap.Node(id); {
	case n == nil:
		return apierror.Unavailable("node %s was removed from the cluster", id)
	case n.Status.State == swarm.NodeStateDown:
		return apierror.Unavailable("node %s is down", snap.NodeName(id))
	}
	return nil
}

// checkImport returns why the cluster's state does not allow an import.
func checkImport(snap *cluster.Snapshot, name, node string) error {
	if v := snap.Volume(name); v != nil {
		left := slices.ContainsFunc(v.Leftovers, func(l cluster.VolumeLeftover) bool { return l.Node == node })
		if v.Transfer != nil || left {
			return apierror.Conflict("volume %s is being moved or copied; try again when that has finished, "+
				"which 'miniswarm volume inspect %[1]s' shows", name)
		}
	}
	return checkReachable(snap, node)
}

// elsewhere returns a warning if other nodes have current data under the name, and otherwise "".
func elsewhere(snap *cluster.Snapshot, name, node string) string {
	others := slices.DeleteFunc(snap.VolumeNodes(name),
		func(id string) bool { return id == node || snap.Node(id) == nil })
	if len(others) == 0 || volumeplace.OnlyGlobalUsers(snap, name) {
		return ""
	}
	if len(lostNodes(snap, name)) > 0 { // a move would give up the data of the other replicas
		return ""
	}
	here := snap.NodeName(node)
	advice := fmt.Sprintf("'miniswarm volume move %s %s --from-copy", name, here)
	if !slices.ContainsFunc(others, func(id string) bool { return checkReachable(snap, id) != nil }) {
		advice += " --force"
	}
	onNode := func(c cluster.StandbyCopy) bool { return c.Node == node }
	if v := snap.Volume(name); v != nil && slices.ContainsFunc(v.Copies, onNode) { // the move would take the copy
		advice = fmt.Sprintf("'miniswarm volume rm --spare --node %s %s', which deletes the standby copy, and then %s",
			here, name, advice)
	}
	return fmt.Sprintf("Volume %s also has data on %s, and replicas that use it there stay there. "+
		"To abandon that and continue with the imported data, run %s'.", name, names(snap, others), advice)
}

// lostNodes returns the removed nodes for whose volume of that name replicas wait.
func lostNodes(snap *cluster.Snapshot, name string) (nodes []string) {
	for _, p := range volumeplace.Lost(snap) {
		if p.Volume == name {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}

// afterImport makes the node's volume current, also in place of data that went with a removed node. from is the id of
// the node that had the data, if it comes from a backup. It returns nil if nothing changes.
func afterImport(snap *cluster.Snapshot, name, node, from string, now time.Time) *cluster.Txn {
	v := cmp.Or(snap.Volume(name), &cluster.Volume{Name: name})
	next := *v
	next.Outdated = nil
	for _, o := range v.Outdated {
		unrestored := volumeplace.Unrestored(o) // each old node had its own data, and needs its own import
		if snap.Node(o.MovedTo) == nil && !unrestored {
			o.MovedTo = node
		}
		if o.Node != node && (!unrestored || o.Node != from) {
			next.Outdated = append(next.Outdated, o)
		}
	}
	awaited := lostNodes(snap, name)
	if len(awaited) > 1 { // each had its own data
		awaited = slices.DeleteFunc(awaited, func(id string) bool { return id != from })
	}
	for _, lost := range append(awaited, volumeplace.LostPins(snap, name)...) { // replicas and groups follow the data
		if !next.OutdatedOn(lost) {
			next.Outdated = append(next.Outdated, cluster.OutdatedVolume{Node: lost, MovedTo: node, Since: now})
		}
	}
	if slices.Equal(next.Outdated, v.Outdated) {
		return nil
	}
	if snap.Volume(name) == nil {
		return &cluster.Txn{Time: now, Changes: []cluster.Change{cluster.CreateOf(&next)}}
	}
	return &cluster.Txn{Time: now, Changes: []cluster.Change{cluster.UpdateOf(&next)}}
}
