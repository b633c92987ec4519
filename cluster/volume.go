package cluster

import (
	"iter"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// A transfer copies a volume between two nodes, for a move or a standby copy. The hold is the part of a move during
// which no task may use the volume, so that the last changes can be copied. A volume's users are the tasks that mount
// it.

// Volume is what operators have requested about the volumes of one name: moves and standby copies. It exists only after
// such a request. Which nodes have a volume of the name is in their reports, see [Node.Volumes].
//
// Its methods can be called on nil, which stands for a name about which nothing was decided.
type Volume struct {
	// Name is also the id. Like Docker's names of volumes, it depends on letter case.
	Name string
	swarm.Meta
	// Outdated has the nodes from which the data has moved. No task may use what is left there.
	Outdated []OutdatedVolume `json:",omitempty"`
	// Copies are standby copies. A node does not report them as volumes, and no task uses them.
	Copies []StandbyCopy `json:",omitempty"`
	// Hostnames has the names of the nodes in Outdated that a recovery has removed, by id.
	Hostnames map[string]string `json:",omitempty"`
	// Reported has those of the [Volume.Originals] that have reported the volume. So a report without it says that the
	// volume is gone, and does not merely lag.
	Reported []string `json:",omitempty"`
	// Transfer is the move or copy that is going on, nil if there is none.
	Transfer *VolumeTransfer `json:",omitempty"`
	// Ended has the last few transfers, the newest last.
	Ended []VolumeTransfer `json:",omitempty"`
	// Leftovers are what ended transfers have left on nodes. The leader deletes them when it reaches the node.
	Leftovers []VolumeLeftover `json:",omitempty"`
	// Expires has, by node, when a replica's outdated anonymous volume or writable file is expected to be deleted. It is
	// zero for never. It is only shown: the node counts the days.
	Expires map[string]time.Time `json:",omitempty"`
	// Adopted is set once a service has mounted such a volume by its name. It is a named volume from then on.
	Adopted bool `json:",omitempty"`
}

// OutdatedVolume says that the data which was on Node is now on MovedTo. Both are ids of nodes, which may be removed.
type OutdatedVolume struct {
	Node, MovedTo string
	Since         time.Time
	// Unrestored is set if a recovery has removed Node without restoring its data. MovedTo is then Node itself.
	Unrestored bool `json:",omitempty"`
}

// StandbyCopy is a standby copy, on Node, of the volume on From.
type StandbyCopy struct {
	Node, From string
	// Taken is the moment whose data the copy has, zero until the first copy is whole.
	Taken time.Time `json:",omitzero"`
	Size  int64     `json:",omitempty"`
	// Schedule is a cron expression for renewing the copy, empty for none.
	Schedule string `json:",omitempty"`
	// Timezone is that of Schedule, empty for UTC.
	Timezone string `json:",omitempty"`
	// MaxPause limits the pause of the volume's users, 0 for the default.
	MaxPause time.Duration `json:",omitempty"`
	// Tried is when the last attempt began. Error is why it failed, empty if it did not.
	Tried time.Time `json:",omitzero"`
	Error string    `json:",omitempty"`
}

// TransferKind says what a transfer is for. The values are stored.
type TransferKind string

// The kinds of transfers.
const (
	TransferMove    TransferKind = "move"
	TransferCopy    TransferKind = "copy"    // makes or renews a standby copy
	TransferRestore TransferKind = "restore" // a move that goes on from a copy, and needs nothing of the source
)

// TransferStep says how far a transfer has come. The values are stored.
type TransferStep string

// The steps, in their order. A standby copy has only the first.
const (
	StepCopy     TransferStep = "copy"     // the data travels while it is in use, and the target pulls images
	StepWait     TransferStep = "wait"     // jobs that use the volume finish
	StepStop     TransferStep = "stop"     // the hold begins, and the volume's users stop
	StepFinish   TransferStep = "finish"   // what has changed is copied and verified
	StepActivate TransferStep = "activate" // the copy becomes the target's volume
)

// VolumeTransfer is a move or copy between two nodes. Volumes that travel together have transfers with the same ID,
// which change in the same transactions.
type VolumeTransfer struct {
	ID       string
	From, To string
	// Hold is set while no task may use the volume on From or To.
	Hold bool         `json:",omitempty"`
	Kind TransferKind `json:",omitempty"`
	Step TransferStep `json:",omitempty"`
	// Size is the number of bytes on disk.
	Size int64 `json:",omitempty"`
	// Replace allows a restore to delete current data on To, and a copy to overwrite the copy of another volume.
	// InPlace makes a restore go on with the volume that To has.
	Replace bool `json:",omitempty"`
	InPlace bool `json:",omitempty"`
	// Began, Held and Ended are times by the leader's clock. Held is the beginning of the hold.
	Began time.Time `json:",omitzero"`
	Held  time.Time `json:",omitzero"`
	Ended time.Time `json:",omitzero"`
	// Replicas are those that the hold has stopped or kept waiting.
	Replicas []Replica `json:",omitempty"`
	// Paused is for how long a copy has paused the volume's users.
	Paused time.Duration `json:",omitempty"`
	// Error is why the transfer has ended without its result.
	Error string `json:",omitempty"`
}

// Replica names a slot of a service.
type Replica struct {
	ServiceID string
	Slot      int
}

// VolumeLeftover is something that a transfer has left on a node.
type VolumeLeftover struct {
	Node, Transfer string
	// Marked is set if the transfer may have become the node's volume, which is listed as outdated for that reason.
	Marked bool `json:",omitempty"`
	// Restore is set if the transfer may have used up the standby copy. The volume is then all that is left of the
	// data.
	Restore bool `json:",omitempty"`
	// Copy is set if the leftover is the node's standby copy.
	Copy bool `json:",omitempty"`
}

// Held reports whether tasks on the node must stay away from the volume until a transfer has ended.
func (v *Volume) Held(node string) bool {
	return v != nil && v.Transfer != nil && v.Transfer.Hold && (node == v.Transfer.From || node == v.Transfer.To)
}

// OutdatedOn reports whether the data has moved away from the node.
func (v *Volume) OutdatedOn(node string) bool { return v.Follow(node) != node }

// Follow returns the node that has the data which was on this node. That is the node itself unless the data has moved.
func (v *Volume) Follow(node string) string {
	if v != nil {
		for _, o := range v.Outdated {
			if o.Node == node {
				return o.MovedTo // a later move updates the earlier entries, so there are no chains
			}
		}
	}
	return node
}

// Originals returns the ordered ids of the nodes whose data has standby or outdated copies.
func (v *Volume) Originals() (nodes []string) {
	if v == nil {
		return nil
	}
	for _, o := range v.Outdated {
		nodes = append(nodes, o.MovedTo)
	}
	for _, c := range v.Copies {
		if !c.Taken.IsZero() {
			nodes = append(nodes, v.Follow(c.From))
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Expected returns those of the originals that are known to have had the volume.
func (v *Volume) Expected() []string {
	return slices.DeleteFunc(v.Originals(), func(id string) bool { return !slices.Contains(v.Reported, id) })
}

// VolumeMissing reports whether a volume that was moved to the node, or copied from it, has since gone from there.
func (s *Snapshot) VolumeMissing(name, node string) bool {
	n := s.Node(node)
	return n != nil && slices.Contains(s.Volume(name).Expected(), node) && n.LacksVolume(name)
}

// Volume returns what was decided about the volumes of that name, nil if nothing was.
func (s *Snapshot) Volume(name string) *Volume { return get[*Volume](s, KindVolume, name) }

// Volumes yields every name about which something was decided.
func (s *Snapshot) Volumes() iter.Seq[*Volume] { return all[*Volume](s, KindVolume) }

// VolumeNodes returns the ordered ids of the nodes that have current data under this name. It looks at every node. A
// node to which the data has moved counts before it has reported the volume, and after it was removed. So does
// one whose volume is missing.
func (s *Snapshot) VolumeNodes(name string) (nodes []string) {
	v := s.Volume(name)
	for n := range s.Nodes() {
		if _, has := n.Volume(name); has && !v.OutdatedOn(n.ID) && !v.arrivesOn(n.ID) ||
			v != nil && s.VolumeMissing(name, n.ID) {
			nodes = append(nodes, n.ID)
		}
	}
	if v != nil {
		for _, o := range v.Outdated {
			nodes = append(nodes, o.MovedTo)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// arrivesOn reports whether a move is filling the node's volume, which is not whole until the move has ended.
func (v *Volume) arrivesOn(node string) bool {
	return v != nil && v.Transfer != nil && v.Transfer.Kind != TransferCopy && v.Transfer.To == node
}

// Kind implements Object.
func (*Volume) Kind() Kind { return KindVolume }

// ObjectID implements Object.
func (v *Volume) ObjectID() string { return v.Name }

// ObjectName implements Object. The index of names ignores letter case, so volumes are found by their id.
func (v *Volume) ObjectName() string { return "" }

// ObjectMeta implements Object.
func (v *Volume) ObjectMeta() swarm.Meta { return v.Meta }

func (v *Volume) copied() Object     { c := *v; return &c }
func (v *Volume) stamp(m swarm.Meta) { v.Meta = m }
