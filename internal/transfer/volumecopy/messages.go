package volumecopy

import (
	"slices"
	"time"
)

// This file has the data types that the leader and nodes exchange to move, copy, export and import volumes. A pass is
// one round of incremental copying. For a consistent standby copy or export, writing containers are paused briefly.

// Transfer names a move or copy.
type Transfer struct {
	// ID differs for every transfer, also for every renewal of a standby copy.
	ID, Volume string
	// From and To are ids of nodes.
	From, To string
	// MaxPause limits the pause of a standby copy. It is 0 for [DefaultMaxPause].
	MaxPause time.Duration
	// Replace allows a copy to overwrite a standby copy of another origin, and a move to replace outdated host data.
	Replace bool
	// Host is the path on both nodes, for host data.
	Host HostPath
}

// Info is what a node has under a volume's name.
type Info struct {
	// Exists says that the engine has the volume. Empty says that it has no file, or does not exist.
	Exists, Empty bool
	// Bytes is the space that the files take on disk, and Files their number.
	Bytes, Files int64
	// Data is the sum of their lengths, without holes.
	Data int64
	// Free is the free space on the file system of the node's volumes.
	Free   int64
	Labels map[string]string `json:",omitempty"`
	// Origin identifies the volume, to distinguish it from a later one with the same name. Moves and restores preserve
	// the origin. An imported volume inherits the origin of the volume that it replaces.
	Origin string `json:",omitempty"`
	// Ancestors are the fingerprints of what the data's moves have left on their sources. It has all their writes.
	Ancestors []string `json:",omitempty"`
	// MayExpire is set in the last pass of a move, for the volume of one of several replicas.
	MayExpire bool `json:",omitempty"`
	// Users are the containers that mount the volume, running or not.
	Users []User `json:",omitempty"`
	// Copy is the complete standby copy, nil if there is none.
	Copy *Copy `json:",omitempty"`
	// Remap is "UID.GID" of root in containers if the engine has --userns-remap.
	Remap string `json:",omitempty"`
	// Unsupported says why the volume cannot be copied from or to this node, and what to do. It is empty if it can.
	Unsupported string `json:",omitempty"`
	// Elsewhere says that the volume only stands for a directory, NFS or the storage of another driver.
	Elsewhere bool `json:",omitempty"`
	// OnDisk says that its files are on the node all the same. Nodes before 0.11 set neither this nor Linked.
	OnDisk bool         `json:",omitempty"`
	Linked []LinkedData `json:",omitempty"`
	// Directory is set for a request that names one. The sizes and the free space are then those of that path.
	Directory DirectoryInfo `json:",omitzero"`
	// ExportsTogether and Synchronizes are always set, for the previous release (internal/api/previousrelease.go).
	ExportsTogether, Synchronizes bool `json:",omitempty"`
}

// User is a container that mounts a volume.
type User struct {
	ID, Name string
	// Task is empty for a container of no service.
	Task string `json:",omitempty"`
	// Running is also set for a paused or restarting container.
	Running, Paused, Writes bool
}

// Running returns the users that run.
func (i Info) Running() (users []User) {
	for _, u := range i.Users {
		if u.Running {
			users = append(users, u)
		}
	}
	return users
}

// PausesForTransfer reports whether an export must pause the writers until it has sent all data, for lack of space for
// a local copy.
func (i Info) PausesForTransfer() bool {
	return i.Bytes+Headroom > i.Free && slices.ContainsFunc(i.Running(), func(u User) bool { return u.Writes })
}

// Copy is a complete copy of a volume.
type Copy struct {
	// ID is that of the transfer that made it.
	ID string
	// Taken is the moment whose data it has, by the clock of the source.
	Taken        time.Time
	Bytes, Files int64
	// Origin is that of the volume, see [Info].
	Origin string `json:",omitempty"`
}

// OfOther reports whether the copy is known to be of another volume than the source. c may be nil.
func (c *Copy) OfOther(source Info) bool {
	return c != nil && c.Origin != "" && c.Origin != source.Origin
}

// Progress is the state of the running pass.
type Progress struct {
	// Pass counts from 1 in each call. It is 0 while an export writes its archive.
	Pass int
	// Done of Total bytes of the volume were looked at in this pass. Sent bytes have travelled in the whole call.
	Done, Total, Sent int64
	// Paused says that the volume's users are paused.
	Paused bool `json:",omitempty"`
}

// Result says what a call has done.
type Result struct {
	Copy
	Passes int
	Sent   int64
	// Paused is the length of the last pause of the volume's users.
	Paused time.Duration `json:",omitempty"`
	// OutsideLinks counts the symbolic links of an export that an import refuses by default.
	OutsideLinks int `json:",omitempty"`
}

// Activation asks a node to make a complete copy the Docker volume.
type Activation struct {
	// ID is that of the move. It makes a repeated request recognizable.
	ID, Volume string
	// FromCopy takes the standby copy, which is then used up, in place of what Finish has brought.
	FromCopy bool `json:",omitempty"`
	// Replace allows the volume to have data. That is set aside if it may have writes of its own.
	Replace bool `json:",omitempty"`
}
