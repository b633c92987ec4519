package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// This file defines transactions, the only way to change the cluster's objects. The leader writes them to the Raft log,
// and every manager applies them (tables.go). Concurrency control is optimistic: a transaction is refused if an object
// or a guarded table has changed since its writer read it.

// Reasons to refuse a transaction. The texts are Swarm's, because clients compare them.
var (
	// ErrOutOfSequence means that the object has changed since the writer read it. Read again and retry.
	ErrOutOfSequence = errors.New("update out of sequence")
	// ErrExists means that an object with that id exists already.
	ErrExists = errors.New("object already exists")
	// ErrNotExist means that there is no object with that id.
	ErrNotExist = errors.New("object does not exist")
	// ErrNameConflict means that another object of the kind has that name. The case of names does not matter.
	ErrNameConflict = errors.New("name conflicts with an existing object")
	// ErrGuard means that a guarded table has changed since the writer read it. Read again and retry.
	ErrGuard = errors.New("another change came first, so this one was not made")
)

// TxnError says which change of a transaction was refused, and wraps one of the errors above.
type TxnError struct {
	Kind Kind
	ID   string
	Name string
	Err  error
}

func (e *TxnError) Error() string {
	if errors.Is(e.Err, ErrGuard) {
		return fmt.Sprintf("%v: a %s was created, changed or removed at the same time; try again", e.Err, e.Kind)
	}
	if errors.Is(e.Err, ErrNotExist) && e.Name == "" && e.Kind > 0 && e.Kind < kindEnd {
		return fmt.Sprintf("%s %s: %v; the %s with this ID has already been removed", e.Kind, e.ID, e.Err, e.Kind)
	}
	if e.ID == "" {
		return fmt.Sprintf("%s: %v", e.Kind, e.Err)
	}
	if e.Name != "" {
		return fmt.Sprintf("%s %s (%s): %v", e.Kind, e.Name, e.ID, e.Err)
	}
	return fmt.Sprintf("%s %s: %v", e.Kind, e.ID, e.Err)
}

func (e *TxnError) Unwrap() error { return e.Err }

// Retryable reports whether the writer may read again and retry: an object or a guarded table has changed since it was
// read.
func Retryable(err error) bool { return errors.Is(err, ErrOutOfSequence) || errors.Is(err, ErrGuard) }

// Action says what a change does with its object.
type Action uint8

// The actions. Their numbers are written to the log and must not change.
const (
	// Create adds Object; its id and its name must be free.
	Create Action = iota + 1
	// Update replaces the object with Object if its version index is still Version (0 matches any).
	Update
	// Remove deletes the object if its version index is still Version (0 matches any). If there is no such object, that
	// is an error unless Version is 0.
	Remove
	// Patch merges TaskPatch or NodePatch into the object as it is when the change is applied. It never conflicts:
	// nothing happens if the object is gone, and states do not move backwards.
	Patch
)

func (a Action) String() string {
	switch a {
	case Create:
		return "create"
	case Update:
		return "update"
	case Remove:
		return "remove"
	case Patch:
		return "patch"
	}
	return fmt.Sprintf("action(%d)", uint8(a))
}

// Change is one step of a transaction.
type Change struct {
	Action Action
	Kind   Kind
	ID     string
	// Version is the version index that the writer read. Update and Remove check it unless it is 0.
	Version uint64
	// Object is the whole new object for Create and Update.
	Object Object
	// Task and Node are set for Patch, one of them according to Kind.
	Task *TaskPatch
	Node *NodePatch
}

// TaskPatch changes some fields of a task, whatever else has happened to it. Fields with a zero value stay as they are.
type TaskPatch struct {
	// DesiredState only moves forward.
	DesiredState swarm.TaskState
	// Status replaces the status if its state is not earlier than the stored one.
	Status *swarm.TaskStatus
	// Details replace the stored ones together with Status, even if they are nil.
	Details *StatusDetails `json:",omitempty"`
	// AppliedAt is the leader's clock for a status report.
	AppliedAt time.Time
	// RunningSince is stored together with Status, unless the task has it already.
	RunningSince time.Time `json:",omitzero"`
	// NodeID assigns the task to a node. A patch with a NodeID does nothing if the task already has a node.
	NodeID string
	// NetworksAttachments and GenericResources were allocated for the task.
	NetworksAttachments []swarm.NetworkAttachment
	GenericResources    []swarm.GenericResource
	// StartAfter moves the earliest start; only meaningful before the task runs.
	StartAfter time.Time
}

// NodePatch changes some fields of a node, whatever else has happened to it. Nil fields and fields with a zero value
// stay as they are.
type NodePatch struct {
	Status      *swarm.NodeStatus
	Description *swarm.NodeDescription
	Role        swarm.NodeRole
	DataAddr    string
	NoDataPlane *bool
	Instance    string
	// Attachments replaces the whole map when not nil.
	Attachments map[string]string
	// RaftID and ManagerAddr describe a manager; ClearManager forgets both.
	RaftID       uint64
	ManagerAddr  string
	ClearManager bool
}

// Guard is a precondition. It rejects a transaction if the table of Kind has changed after the log index Index.
type Guard struct {
	Kind  Kind
	Index uint64
}

// Txn is a list of changes that are applied all or none, in order. Time is the proposing leader's clock; it becomes
// CreatedAt and UpdatedAt, so that applying reads no clock.
type Txn struct {
	Time    time.Time
	Guards  []Guard
	Changes []Change
	// OwnTasks is set if the tasks in Changes were created for this transaction and are not used elsewhere. They are
	// then stored without a copy. OwnTasks is not written to the log.
	OwnTasks bool
}

// CreateOf returns the change that adds o.
func CreateOf(o Object) Change {
	return Change{Action: Create, Kind: o.Kind(), ID: o.ObjectID(), Object: o}
}

// UpdateOf returns the change that replaces an object with o. The change is refused if the stored version is not the
// version of o, which is the one that the writer read.
func UpdateOf(o Object) Change {
	return Change{Action: Update, Kind: o.Kind(), ID: o.ObjectID(), Version: o.ObjectMeta().Version.Index, Object: o}
}

// RemoveOf returns the change that deletes o, whatever its version is. It does nothing if the object is already gone.
func RemoveOf(o Object) Change {
	return Change{Action: Remove, Kind: o.Kind(), ID: o.ObjectID()}
}

// RemoveSeen returns the change that deletes o if its version has not changed. If two writers remove an object at the
// same time, one of them gets an error.
func RemoveSeen(o Object) Change {
	c := RemoveOf(o)
	c.Version = o.ObjectMeta().Version.Index
	return c
}

// PatchTask returns the change that merges p into the task.
func PatchTask(id string, p TaskPatch) Change {
	return Change{Action: Patch, Kind: KindTask, ID: id, Task: &p}
}

// PatchNode returns the change that merges p into the node.
func PatchNode(id string, p NodePatch) Change {
	return Change{Action: Patch, Kind: KindNode, ID: id, Node: &p}
}

// apply returns the task with the patch merged in, or t itself if the patch changes nothing.
func (p *TaskPatch) apply(t *Task) *Task {
	if p.NodeID != "" && t.NodeID != "" {
		return t
	}
	c := *t
	changed := false
	if p.DesiredState != "" && Before(t.DesiredState, p.DesiredState) {
		c.DesiredState, changed = p.DesiredState, true
	}
	if p.Status != nil && !Before(p.Status.State, t.Status.State) {
		c.Status, c.Details, changed = *p.Status, p.Details, true
		if p.Status.ContainerStatus == nil {
			c.Status.ContainerStatus = t.Status.ContainerStatus
		}
		if !p.AppliedAt.IsZero() {
			c.AppliedAt = p.AppliedAt
		}
		if t.RunningSince.IsZero() {
			c.RunningSince = p.RunningSince
		}
	}
	if p.NodeID != "" {
		c.NodeID, changed = p.NodeID, true
	}
	if p.NetworksAttachments != nil {
		c.NetworksAttachments, changed = p.NetworksAttachments, true
	}
	if p.GenericResources != nil {
		c.GenericResources, changed = p.GenericResources, true
	}
	if !p.StartAfter.IsZero() {
		c.StartAfter, changed = p.StartAfter, true
	}
	if !changed {
		return t
	}
	return &c
}

// apply returns the node with the patch merged in at the time now.
func (p *NodePatch) apply(n *Node, now time.Time) *Node {
	c := *n
	if p.Status != nil {
		c.Status = *p.Status
		switch down := c.Status.State == swarm.NodeStateDown; {
		case !down:
			c.DownSince = time.Time{}
		case c.DownSince.IsZero():
			c.DownSince = now
		}
	}
	if p.Description != nil {
		c.Description = *p.Description
	}
	if p.Role != "" {
		c.Role = p.Role
	}
	if p.DataAddr != "" {
		c.DataAddr = p.DataAddr
	}
	if p.NoDataPlane != nil {
		c.NoDataPlane = *p.NoDataPlane
	}
	if p.Instance != "" {
		c.Instance = p.Instance
	}
	if p.Attachments != nil {
		c.Attachments = p.Attachments
	}
	if p.ClearManager {
		c.RaftID, c.ManagerAddr = 0, ""
	}
	if p.RaftID != 0 {
		c.RaftID = p.RaftID
	}
	if p.ManagerAddr != "" {
		c.ManagerAddr = p.ManagerAddr
	}
	return &c
}
