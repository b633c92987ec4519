package api

import (
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file has the routes and bodies for volumes. A transfer is a move or a copy between nodes. A standby copy is a
// point-in-time copy on another node, which can be renewed on a schedule, and from which a service can continue if the
// original is lost.

// The routes that move and copy volumes.
const (
	MoveVolume      Route = "POST /miniswarm/volumes/{name}/move"     // TransferRequest; TransferPlans
	CopyVolume      Route = "POST /miniswarm/volumes/{name}/copy"     // the same
	CancelTransfer  Route = "POST /miniswarm/volumes/{name}/cancel"   // no body; Transfer
	MoveNodeVolumes Route = "POST /miniswarm/nodes/{id}/move-volumes" // TransferRequest with only DryRun; TransferPlans
	InspectTransfer Route = "GET /miniswarm/transfers/{id}"           // Transfer
)

// TransferRequest asks for a move or a standby copy.
type TransferRequest struct {
	// Node is the target. From is the source, which is needed if several nodes have a volume of the name.
	Node string `json:",omitempty"`
	From string `json:",omitempty"`
	// FromCopy makes a move go on from the copy that Node has.
	FromCopy bool `json:",omitempty"`
	// Force allows what loses data.
	Force  bool `json:",omitempty"`
	DryRun bool `json:",omitempty"`
	// Schedule renews a copy. Nil keeps the schedule. The empty string ends it, and makes no copy.
	Schedule *string `json:",omitempty"`
	Timezone string  `json:",omitempty"`
	// MaxPause limits the pause for this copy and its renewals. 0 keeps the limit.
	MaxPause time.Duration `json:",omitempty"`
}

// TransferPlans says what a request has started, or would start.
type TransferPlans struct {
	Plans []TransferPlan
	// Notes are sentences for people.
	Notes []string `json:",omitempty"`
}

// TransferPlan is about volumes that travel together.
type TransferPlan struct {
	// ID is that of the transfer to follow. It is empty in a dry run, and if there is nothing to follow.
	ID      string `json:",omitempty"`
	Kind    cluster.TransferKind
	Volumes []string
	// From and To are host names.
	From, To string
	// Underway is set if an earlier request has started the transfer, Done if the data is on To already.
	Underway bool `json:",omitempty"`
	Done     bool `json:",omitempty"`
	// Bytes is the size of the volumes. Free is the free space on To.
	Bytes, Free int64
	// Replicas stop for a move, or pause for a copy.
	Replicas []string `json:",omitempty"`
	// Taken is the moment whose data a restore goes on from.
	Taken time.Time `json:",omitzero"`
}

// Transfer is the state of a move or copy.
type Transfer struct {
	ID      string
	Kind    cluster.TransferKind
	Volumes []string
	// From and To are host names. FromRemoved is set if the source is no node of the cluster any more.
	From, To    string
	FromRemoved bool `json:",omitempty"`
	Step        cluster.TransferStep
	// Done of Total bytes were looked at in the pass with that number. Size is that of the volumes on disk.
	Pass        int
	Done, Total int64
	Size        int64
	// Waiting says what the step waits for, if not for data.
	Waiting string `json:",omitempty"`
	Ended   bool
	// Error is why the transfer has ended without its result.
	Error string `json:",omitempty"`
	// ToDrained is set with Error if the target is drained, or is being drained.
	ToDrained bool `json:",omitempty"`
	// Paused is for how long a copy has paused the volume's users.
	Paused time.Duration `json:",omitempty"`
	// Replicas are those that were stopped. They are listed when the transfer has ended.
	Replicas []CarriedReplica `json:",omitempty"`
}

// CarriedReplica is the state of a replica after a move.
type CarriedReplica struct {
	Name    string
	Running bool
	// Away is the time of the outage: from when the move barred tasks from the volume until the replica ran again.
	Away time.Duration `json:",omitempty"`
	// Problem says why the replica does not run yet. Stuck is set if waiting is unlikely to help.
	Problem string `json:",omitempty"`
	Stuck   bool   `json:",omitempty"`
}

// The routes that show and remove the volumes of all nodes.
const (
	Volumes      Route = "GET /miniswarm/volumes"                // volumelist.List
	RemoveVolume Route = "POST /miniswarm/volumes/{name}/remove" // volumelist.RemoveRequest; volumelist.RemoveResponse
)

// The values of the parameter "ask" of [Volumes]. Without it, the response has only what the nodes have reported.
const (
	AskDisks = "disks" // the nodes add free space, containers, labels and their latest sizes
	AskSizes = "sizes" // they also measure the volumes
)

// The routes that carry a volume as a tar archive. A dry run responds with an [ArchivePlan]. Any other request is
// upgraded to a link of package volumecopy, whose first message is that plan.
const (
	ExportVolume Route = "GET /miniswarm/volumes/{name}/export"
	ImportVolume Route = "POST /miniswarm/volumes/{name}/import"
)

// VolumeContents asks a node what it has under a name. The response is a volumecopy.Info.
const VolumeContents Route = "GET /miniswarm/nodes/{id}/volumes/{name}"

// ArchivePlan says what an export or import does.
type ArchivePlan struct {
	// Node is a name.
	Node string
	// Bytes is the data that the volume has now. Free is the space on the node's disk.
	Bytes, Free int64
	// Pauses names the containers that an export pauses.
	Pauses []string `json:",omitempty"`
	// Outdated says that an export reads a standby copy, or data that has moved away.
	Outdated bool `json:",omitempty"`
	// Replaces says that an import deletes data.
	Replaces bool     `json:",omitempty"`
	Warnings []string `json:",omitempty"`
}
