package backup

import "time"

// Request asks a daemon for a backup of its cluster. It is the body of POST /miniswarm/backup.
type Request struct {
	// Secret is the text of the [Secret] that opens the backup.
	Secret string
}

// RecoverHeader is the HTTP header with a RecoverRequest.
const RecoverHeader = "X-Miniswarm-Recover"

// RecoverRequest asks a daemon to recover a cluster. The header [RecoverHeader] of POST /miniswarm/recover has it as
// JSON in base64, because the body is the backup.
type RecoverRequest struct {
	// FromBackup means that the body is a backup, opened with Secret. Otherwise the daemon recovers the cluster from
	// its own disk.
	FromBackup bool
	Secret     string
	// UnlockKey opens the disk of a locked manager that cannot be unlocked otherwise, because its state.json is lost.
	UnlockKey string `json:",omitempty"`
	// Trial restores the backup with all nodes drained, so that nothing runs. It is asked for by a route of its own,
	// POST /miniswarm/recover/trial: a daemon that ignored the field would start all services.
	Trial bool `json:"-"`
	// All also restores the volumes of a backup of 'backup --all', and forgets its nodes. The machine must be in no
	// cluster. ReplaceVolumes lets it delete the data that the machine has in volumes of the same names.
	All            bool `json:",omitempty"`
	ReplaceVolumes bool `json:",omitempty"`
	// DryRun reports what a recovery would do, and changes nothing.
	DryRun bool
	// Force recovers the cluster even if it has a leader.
	Force bool
	// ListenAddr, AdvertiseAddr and DataPathAddr are the same as for init. If they are empty, the former addresses are
	// used as far as they still belong to this machine.
	ListenAddr, AdvertiseAddr, DataPathAddr string
}

// RejoinRequest gives a daemon the address of a manager of its cluster. It is the body of POST /miniswarm/rejoin.
type RejoinRequest struct {
	// Addr is HOST or HOST:PORT.
	Addr string
}

// Report says what a recovery has done, or what it would do after a dry run.
type Report struct {
	DryRun bool
	// Trial says that all nodes are drained: see [RecoverRequest].
	Trial bool `json:",omitempty"`
	// Refused is the reason for which the recovery would be refused without DryRun, or empty.
	Refused string `json:",omitempty"`
	// Backup describes the backup. It is nil if the cluster was recovered from this machine's own disk.
	Backup    *Manifest `json:",omitempty"`
	ClusterID string
	// NodeID is this machine's node. NewNode is true if the machine was not part of the cluster before.
	NodeID  string
	NewNode bool
	// Addr is the new address of this manager. Known has the addresses at which the other nodes look for managers.
	Addr  string
	Known []string
	// Term and Index are the position in the log from which the cluster continues. This manager knew that a majority had
	// the entries up to Committed. The entries after Committed are kept.
	Term, Index, Committed uint64
	// LastChange is when the newest object was written.
	LastChange time.Time
	// Epoch is the epoch of the recovered cluster: see cluster.NextEpoch.
	Epoch uint64
	// Dropped are the former managers that are not managers of the recovered cluster.
	Dropped []DroppedManager
	// Awaited are the host names of the workers that may not find this manager. They keep their tasks until they rejoin,
	// are drained or removed, or none of them has rejoined for AwaitedMinutes.
	Awaited        []string `json:",omitempty"`
	AwaitedMinutes int      `json:",omitempty"`
	// Objects is the number of recovered objects of each kind.
	Objects map[string]int
	// Grants has the names of the deploy keys and read-only keys. Their lines in authorized_keys are not part of the
	// cluster's data.
	Grants []string `json:",omitempty"`
	// ExternalCAs are the URLs at which an external CA signs the certificate that this machine needs as a manager. It is
	// empty if no certificate is needed or the managers sign.
	ExternalCAs []string `json:",omitempty"`
	// HasKey means that the recovered state has the root key, which signs if the external CA does not.
	HasKey bool `json:",omitempty"`
	// NotSigned is why the external CA did not sign, so that the root key was used. It is empty otherwise.
	NotSigned string `json:",omitempty"`
	// MayMiss describes the acknowledged writes that may be missing. It is empty if none can be missing.
	MayMiss string
	// Warnings are texts about things that may not be as intended.
	Warnings []string `json:",omitempty"`
	// All is set if the request had All.
	All *Restored `json:",omitempty"`
}

// Restored says what became of the nodes, volumes and services of a backup of 'backup --all'.
type Restored struct {
	// Repeated says that an earlier request has done all this, and nothing was changed now.
	Repeated bool
	// Forgotten has the host names of the backup's nodes.
	Forgotten []string
	// Volumes are on this machine now. Namesakes were not restored, because a volume of the same name from another node
	// was.
	Volumes, Namesakes []RestoredVolume
	// Missing has texts about what an incomplete backup lacks, and LeftOut about what it was not meant to have.
	Missing, LeftOut []string
	// Unsaved names what a partial backup lacks, as releases up to 0.10 wrote them.
	Unsaved []string `json:",omitempty"`
	// Inconsistent has a text for each group of volumes that should be from the same point in time, but is not.
	Inconsistent []string `json:",omitempty"`
	// Waiting has a text for each reason that keeps a service from starting.
	Waiting []string
	// Domains are the domains whose DNS records must point to this machine.
	Domains []string
}

// RestoredVolume is a volume in a backup. Node is the host name of the node that had it.
type RestoredVolume struct {
	Name, Node string
	Size       int64
	// Path is set for a directory or file of the host.
	Path string `json:",omitempty"`
}

// DroppedManager is a former manager that is a worker in the recovered cluster.
type DroppedManager struct {
	NodeID, Hostname, Addr string
}
