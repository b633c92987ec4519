// Package volumelist has the rules for listing and removing volumes ('volume ls' and 'volume rm').
//
// The list joins the nodes' reports, the moves and copies that users have asked for, and the services. Commands, doctor
// and the web page all show the same list.
package volumelist

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/jobschedule"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// List has an entry for everything that a node has under a volume's name.
type List struct {
	// Time is when the list was made.
	Time    time.Time
	Volumes []Entry
	// Unknown are the nodes whose version does not report volumes. They are listed with those of their tasks only.
	Unknown []string `json:",omitempty"`
	// Omitted has the number of volumes that each node has beyond the limit of its report.
	Omitted map[string]int `json:",omitempty"`
}

// State says what the data of an entry is good for.
type State string

// The states, in the order of the list.
const (
	Current  State = "current"
	Arriving State = "arriving" // a move fills it
	Standby  State = "spare"    // a standby copy
	Outdated State = "outdated" // the data has moved away, or its replica has left it behind
)

// States are all states.
var States = []State{Current, Arriving, Standby, Outdated}

// Doubt says why an entry may not be what the node has now.
type Doubt string

// The doubts. An entry without one has "".
const (
	NodeDown    Doubt = "down"
	NodeRemoved Doubt = "removed"
	NodeTooOld  Doubt = "unknown" // the node does not report volumes
	NoResponse  Doubt = "no answer"
	Missing     Doubt = "missing" // the node should have the volume, but does not report it
)

// Entry is a volume, or a copy of it, on one node.
type Entry struct {
	Name   string
	State  State
	NodeID string
	// Node is the host name, or the id of a removed node.
	Node  string
	Doubt Doubt `json:",omitempty"`
	// Gone says that the volume is missing for certain: it is not the node's report that lags.
	Gone bool `json:",omitempty"`
	// Size is in bytes, -1 if it is unknown. It is rough unless Exact is set.
	Size  int64
	Exact bool
	// Services are those whose replicas have their data here.
	Services []Service `json:",omitempty"`
	// MovedTo is the node that has the data of an outdated entry, and Since the time of the move.
	MovedTo  string    `json:",omitempty"`
	Since    time.Time `json:",omitzero"`
	Copy     *Copy     `json:",omitempty"`
	Transfer *Transfer `json:",omitempty"`
	// LeftBehind is set instead of MovedTo for an anonymous volume or writable file that no replica uses any more.
	LeftBehind bool `json:",omitempty"`
	// Expires is when an outdated entry is deleted. It is zero for never, and until the leader has asked the node.
	Expires time.Time `json:",omitzero"`

	// The node tells the rest if it is asked, see [List.Complete].

	Disk                 volumereport.Disk `json:",omitzero"`
	Containers           []string          `json:",omitempty"` // those of no service
	TaskContainers       int               `json:",omitempty"` // running or not
	Replaced             []string          `json:",omitempty"` // see [volumereport.Volume]
	Directory, CreatedAt string            `json:",omitempty"`
	Labels, Options      map[string]string `json:",omitempty"`
}

// Service uses a volume.
type Service struct{ ID, Name string }

// Copy describes a standby copy.
type Copy struct {
	From string
	// Taken is the moment whose data the copy has, zero until the first copy is complete.
	Taken    time.Time `json:",omitzero"`
	Schedule string    `json:",omitempty"`
	// Due is when the schedule renews a copy of that age. Overdue says that this was long ago.
	Due     time.Time `json:",omitzero"`
	Overdue bool      `json:",omitempty"`
	// Error is why the last attempt failed.
	Error string `json:",omitempty"`
}

// Transfer is a move or copy that goes on. It is part of the entries on both its nodes.
type Transfer struct {
	ID       string
	Kind     cluster.TransferKind
	Step     cluster.TransferStep
	From, To string
	Began    time.Time
}

// overdueAfter is how long a renewal may be late. It may wait for other transfers.
const overdueAfter = 10 * time.Minute

// Of returns the list of the volumes with these names, or of all for no names.
func Of(snap *cluster.Snapshot, now time.Time, names ...string) *List {
	l := &List{Time: now, Volumes: []Entry{}}
	onNodes := map[string][]string{} // the nodes that have a volume, by its name
	for n := range snap.Nodes() {
		if !n.ReportsVolumes() {
			l.Unknown = append(l.Unknown, snap.NodeName(n.ID))
		}
		for _, name := range namesOn(snap, n) {
			onNodes[name] = append(onNodes[name], n.ID)
		}
	}
	slices.Sort(l.Unknown)
	for v := range snap.Volumes() {
		onNodes[v.Name] = slices.Clip(onNodes[v.Name])
	}
	for _, p := range volumeplace.Lost(snap) {
		onNodes[p.Volume] = append(onNodes[p.Volume], p.Node)
	}
	if len(onNodes) == 0 {
		return l
	}
	uses := usesOf(snap)
	for _, name := range slices.Sorted(maps.Keys(onNodes)) {
		if len(names) == 0 || slices.Contains(names, name) {
			entries := entriesOf(snap, name, onNodes[name], now)
			addServices(entries, snap.Volume(name), uses[name])
			l.Volumes = append(l.Volumes, entries...)
		}
	}
	return l
}

// namesOn returns the names of a node's volumes. For an old node, its tasks are the only evidence.
func namesOn(snap *cluster.Snapshot, n *cluster.Node) (names []string) {
	for _, v := range n.Volumes() {
		names = append(names, v.Name)
	}
	if n.ReportsVolumes() {
		return names
	}
	for t := range snap.TasksOfNode(n.ID) {
		if t.Status.ContainerStatus != nil {
			names = append(names, mountedBy(snap, t)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// entriesOf returns the entries of one name, without their services.
func entriesOf(snap *cluster.Snapshot, name string, nodes []string, now time.Time) (entries []Entry) {
	v := cmp.Or(snap.Volume(name), &cluster.Volume{})
	t := cmp.Or(v.Transfer, &cluster.VolumeTransfer{})
	arrivesOn := func(node string) bool { return node == t.To && t.Kind != cluster.TransferCopy }
	reported := slices.Clone(nodes)
	for _, o := range v.Outdated {
		nodes = append(nodes, o.MovedTo)
	}
	for _, node := range v.Expected() {
		if snap.VolumeMissing(name, node) {
			nodes = append(nodes, node)
		}
	}
	if t.To != "" && arrivesOn(t.To) {
		nodes = append(nodes, t.To)
	}
	slices.Sort(nodes)
	for _, node := range slices.Compact(nodes) {
		e := newEntry(snap, name, node)
		switch i := slices.IndexFunc(v.Outdated, func(o cluster.OutdatedVolume) bool { return o.Node == node }); {
		case arrivesOn(node):
			e.State, e.Size = Arriving, cluster.UnknownSize
		case i >= 0 && !volumeplace.Unrestored(v.Outdated[i]):
			e.State, e.MovedTo, e.Since = Outdated, snap.NodeName(v.Outdated[i].MovedTo), v.Outdated[i].Since
		case e.Doubt == "" && !slices.Contains(reported, node):
			e.Doubt = Missing
		}
		if e.State == Current && replicadata.IsLeftBehind(snap, name, node) {
			e.State, e.LeftBehind = Outdated, true
		}
		if e.State == Outdated && !replicadata.IsAdopted(snap, name) {
			e.Expires = v.Expires[node]
		}
		e.Gone = e.State == Current && snap.VolumeMissing(name, node)
		entries = append(entries, e)
	}
	copies := v.Copies
	toTarget := func(c cluster.StandbyCopy) bool { return c.Node == t.To }
	if t.Kind == cluster.TransferCopy && !slices.ContainsFunc(copies, toTarget) {
		copies = append(slices.Clip(copies), cluster.StandbyCopy{Node: t.To, From: t.From})
	}
	for _, c := range copies {
		e := newEntry(snap, name, c.Node)
		e.State, e.Size, e.Copy = Standby, c.Size, copyOf(snap, c, now, t.To == c.Node)
		if c.Taken.IsZero() {
			e.Size = cluster.UnknownSize
		}
		entries = append(entries, e)
	}
	for i, e := range entries {
		if e.NodeID == t.From && e.State == Current || e.State == Arriving ||
			e.NodeID == t.To && e.State == Standby && t.Kind == cluster.TransferCopy {
			entries[i].Transfer = &Transfer{
				ID: t.ID, Kind: t.Kind, Step: t.Step, Began: t.Began,
				From: snap.NodeName(t.From), To: snap.NodeName(t.To),
			}
		}
	}
	slices.SortStableFunc(entries, func(a, b Entry) int {
		return cmp.Or(slices.Index(States, a.State)-slices.Index(States, b.State), strings.Compare(a.Node, b.Node))
	})
	return entries
}

func newEntry(snap *cluster.Snapshot, name, node string) Entry {
	e := Entry{Name: name, State: Current, NodeID: node, Node: snap.NodeName(node), Size: cluster.UnknownSize}
	n := snap.Node(node)
	switch {
	case n == nil:
		e.Doubt = NodeRemoved
		return e
	case n.Status.State == swarm.NodeStateDown:
		e.Doubt = NodeDown
	case !n.ReportsVolumes():
		e.Doubt = NodeTooOld
	}
	if v, ok := n.Volume(name); ok {
		e.Size = v.Size
	}
	return e
}

func copyOf(snap *cluster.Snapshot, c cluster.StandbyCopy, now time.Time, renewing bool) *Copy {
	out := &Copy{From: snap.NodeName(c.From), Taken: c.Taken, Schedule: c.Schedule, Error: c.Error}
	schedule, _ := jobschedule.Parse(map[string]string{ // it was checked when it was stored
		cluster.LabelSchedule: c.Schedule, cluster.LabelScheduleTimezone: c.Timezone,
	})
	if schedule == nil {
		return out
	}
	if c.Timezone != "" {
		out.Schedule = schedule.String()
	}
	if last := cmp.Or(c.Taken, c.Tried); !last.IsZero() {
		out.Due = schedule.Next(last)
		out.Overdue = !renewing && !out.Due.IsZero() && now.Sub(out.Due) > overdueAfter
	}
	return out
}
