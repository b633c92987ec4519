// Package volumehistory keeps replicas with their data when the cluster knows less than a machine does: after a
// recovery from a backup that is older than a move, and after the machine has joined again as a new node.
//
// The leader sends each node its history ([Of]), which the node stores beside its volumes ([Merge]) and presents in
// every hello. If that is of an earlier epoch or node, the leader records what it says ([Adopt]) before the node gets a
// task. Both cases are recorded as moves, so replicas follow the data by the usual rules.
//
// The package does no I/O.
package volumehistory

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// maxNodes is how many of its ids a machine remembers.
const maxNodes = 16

// proofOf is derived from a secret that workers lack, so that none can claim another's volumes, and with them its
// replicas and their secrets.
func proofOf(c *cluster.Cluster, nodeID string) protocol.NodeProof {
	mac := hmac.New(sha256.New, []byte(c.JoinTokens.Manager))
	mac.Write([]byte("volume history of " + nodeID))
	return protocol.NodeProof{ID: nodeID, Proof: hex.EncodeToString(mac.Sum(nil))}
}

// Of returns the history that the cluster has of a node.
func Of(snap *cluster.Snapshot, n *cluster.Node) protocol.VolumeHistory {
	c := cmp.Or(snap.Cluster(), &cluster.Cluster{})
	h := protocol.VolumeHistory{
		ClusterID: c.ID, Epoch: c.Epoch, Hostname: n.Description.Hostname,
		Nodes: []protocol.NodeProof{proofOf(c, n.ID)}, Moved: map[string]protocol.VolumeMove{},
	}
	for v := range snap.Volumes() {
		if o := outdatedOn(v, n.ID); o != nil {
			h.Moved[v.Name] = protocol.VolumeMove{To: o.MovedTo, Since: o.Since}
		}
	}
	return h
}

// Merge returns what a machine stores when it is sent a history. It remembers the latest moves that the cluster has
// forgotten, because an older backup still places their data here.
func Merge(stored, sent protocol.VolumeHistory) protocol.VolumeHistory {
	if stored.ClusterID != sent.ClusterID {
		return sent
	}
	sent.Nodes = slices.CompactFunc(slices.Concat(sent.Nodes, stored.Nodes), func(a, b protocol.NodeProof) bool {
		return a.ID == b.ID
	})
	sent.Nodes = sent.Nodes[:min(len(sent.Nodes), maxNodes)]
	moved := maps.Collect(maps.All(sent.Moved))
	newestFirst := func(a, b string) int { return stored.Moved[b].Since.Compare(stored.Moved[a].Since) }
	for _, name := range slices.SortedFunc(maps.Keys(stored.Moved), newestFirst) {
		if _, isRecorded := moved[name]; !isRecorded && len(moved) < cluster.MaxNodeVolumes {
			m := stored.Moved[name]
			m.Released = true
			moved[name] = m
		}
	}
	sent.Moved = moved
	return sent
}

// Adopt returns the changes that record what the history h of a node adds to the cluster's state. n has the id, the
// description and the data address of its hello. It may be repeated.
func Adopt(snap *cluster.Snapshot, n *cluster.Node, h protocol.VolumeHistory, now time.Time) []cluster.Change {
	c := snap.Cluster()
	if c == nil || h.ClusterID != c.ID || len(h.Nodes) == 0 {
		return nil
	}
	a := adoption{snap: snap, node: n, volumes: map[string]*cluster.Volume{}}
	was, isRecovered := h.Nodes[0], h.Epoch < c.Epoch
	if isRecovered { // the backup may be older than the machine's last join
		was = h.Nodes[max(0, slices.IndexFunc(h.Nodes[:min(len(h.Nodes), maxNodes)], a.isKnown))]
	}
	// A clone of a machine has its history too, but not its later writes.
	former := snap.Node(was.ID)
	hasEnded := former == nil || former.Status.State != swarm.NodeStateReady || former.DataAddr == n.DataAddr
	isProven := hmac.Equal([]byte(was.Proof), []byte(proofOf(c, was.ID).Proof))
	isSuccessor := was.ID != n.ID && isProven && hasEnded && h.Hostname == n.Description.Hostname
	if isRecovered {
		from := n.ID
		if isSuccessor {
			from = was.ID
		}
		for name, m := range h.Moved {
			a.recordMove(name, from, m)
		}
	}
	if a.keepOutdated(was.ID); !isSuccessor {
		return a.changes()
	}
	if a.inherit(was.ID, now); former == nil {
		return a.changes()
	}
	rest := slices.DeleteFunc(former.Volumes(), func(v cluster.NodeVolume) bool { return a.has(v.Name) })
	patch := cluster.NodePatch{Description: new(cluster.WithVolumes(former.Description, rest))}
	if former.Status.State == swarm.NodeStateUnknown { // after a recovery, its replicas would wait for its return
		patch.Status = &swarm.NodeStatus{
			State: swarm.NodeStateDown, Message: cluster.NodeLeftMessage, Addr: former.Status.Addr,
		}
	}
	return append(a.changes(), cluster.PatchNode(former.ID, patch))
}

// adoption edits the records of volumes for one node.
type adoption struct {
	snap    *cluster.Snapshot
	node    *cluster.Node
	volumes map[string]*cluster.Volume // the edited records
}

func (a *adoption) has(name string) bool {
	_, has := a.node.Volume(name)
	return has
}

// record returns a volume's record with the edits so far, nil if there is none.
func (a *adoption) record(name string) *cluster.Volume {
	return cmp.Or(a.volumes[name], a.snap.Volume(name))
}

func (a *adoption) edit(name string) *cluster.Volume {
	if a.volumes[name] == nil {
		v := *cmp.Or(a.snap.Volume(name), &cluster.Volume{Name: name})
		v.Outdated, v.Copies = slices.Clone(v.Outdated), slices.Clone(v.Copies)
		a.volumes[name] = &v
	}
	return a.volumes[name]
}

func (a *adoption) changes() (changes []cluster.Change) {
	for _, name := range slices.Sorted(maps.Keys(a.volumes)) {
		if a.snap.Volume(name) == nil {
			changes = append(changes, cluster.CreateOf(a.volumes[name]))
		} else {
			changes = append(changes, cluster.UpdateOf(a.volumes[name]))
		}
	}
	return changes
}

// recordMove records a move that a recovery has lost.
func (a *adoption) recordMove(name, from string, m protocol.VolumeMove) {
	isExpected := slices.Contains(a.snap.VolumeNodes(name), from) || a.isHome(name, from)
	v := a.record(name)
	if a.has(name) && m.Released || !a.has(name) && !isExpected || v.OutdatedOn(from) {
		return
	}
	to := m.To
	if o := outdatedOn(v, to); o != nil && o.Since.After(m.Since) {
		to = o.MovedTo // it has moved on from there
	}
	if to != from {
		move(a.edit(name), from, to, m.Since)
	}
}

// keepOutdated keeps what was outdated on the former node outdated.
func (a *adoption) keepOutdated(former string) {
	for _, reported := range a.node.Volumes() {
		v := a.record(reported.Name)
		if o := outdatedOn(v, former); o != nil && o.MovedTo != a.node.ID && !v.OutdatedOn(a.node.ID) {
			move(a.edit(v.Name), a.node.ID, o.MovedTo, o.Since)
		}
	}
}

// inherit gives the node the current volumes and the standby copies of the former one.
func (a *adoption) inherit(former string, now time.Time) {
	for _, reported := range a.node.Volumes() {
		v := a.record(reported.Name)
		isTracked := v != nil || a.isHome(reported.Name, former)
		if isTracked && !v.OutdatedOn(former) && !a.hasArrived(v) {
			move(a.edit(reported.Name), former, a.node.ID, now)
		}
	}
	for v := range a.snap.Volumes() {
		for i, c := range v.Copies {
			if c.Node == former {
				a.edit(v.Name).Copies[i].Node = a.node.ID
			}
		}
	}
}

// hasArrived reports whether the node has got its volume from another node, as when a recovery on this machine has
// restored one of several volumes of that name. v may be nil.
func (a *adoption) hasArrived(v *cluster.Volume) bool {
	return v != nil && slices.ContainsFunc(v.Outdated, func(o cluster.OutdatedVolume) bool {
		return o.MovedTo == a.node.ID
	})
}

// isKnown reports whether the cluster has a node, or expects data on it.
func (a *adoption) isKnown(n protocol.NodeProof) bool {
	node := n.ID
	for v := range a.snap.Volumes() {
		if v.OutdatedOn(node) || slices.Contains(v.Originals(), node) {
			return true
		}
	}
	isThere := func(p volumeplace.Place) bool { return p.Node == node }
	return a.snap.Node(node) != nil || slices.ContainsFunc(volumeplace.Lost(a.snap), isThere)
}

// isHome reports whether a task has had or expects the volume on a node.
func (a *adoption) isHome(name, node string) bool {
	for t := range a.snap.Tasks() {
		if volumeplace.Home(t) == node && slices.Contains(volumeplace.Names(t, nil), name) {
			return true
		}
	}
	return false
}

// move records that the data which was on one node is on another.
func move(v *cluster.Volume, from, to string, since time.Time) {
	v.Outdated = slices.DeleteFunc(v.Outdated, func(o cluster.OutdatedVolume) bool {
		return o.Node == from || o.Node == to
	})
	for i, o := range v.Outdated {
		if o.MovedTo == from {
			v.Outdated[i].MovedTo = to
		}
	}
	v.Outdated = append(v.Outdated, cluster.OutdatedVolume{Node: from, MovedTo: to, Since: since})
	for i, c := range v.Copies {
		if c.From == from && c.Node != to {
			v.Copies[i].From = to
		}
	}
}

// outdatedOn returns the move that has taken a volume's data from a node, nil if there is none. v may be nil.
func outdatedOn(v *cluster.Volume, node string) *cluster.OutdatedVolume {
	if !v.OutdatedOn(node) {
		return nil
	}
	return &v.Outdated[slices.IndexFunc(v.Outdated, func(o cluster.OutdatedVolume) bool { return o.Node == node })]
}
