package archive

import (
	"strings"
	"time"
)

// This file defines the JSON files that begin and end a full backup: the index lists what is planned, and the end says
// what was saved. Each item of the backup is a part, and is followed by a seal with its checksum (doc.go).

// format is the version that is written, and the highest that is read.
const format = 3

// ListsUnsaved reports whether [End] names missing data outside named volumes.
// Stored by 0.7: formats 1 and 2 have it in LeftOut.
func (i Index) ListsUnsaved() bool { return i.Format >= 3 }

const (
	indexName = "index.json"
	stateName = "cluster.backup"
	endName   = "end.json"
)

// trailer returns the bytes after the last seal. Python's tarfile fails on a pax header that no entry follows.
func trailer(format int) []byte {
	if format < 2 { // Stored by 0.6: no entry follows the last seal
		return zeros[:]
	}
	return append(newFile("EOF", 0).encode(), zeros[:]...)
}

// Index says what a backup is going to have. What could not be read after all is in [End.Missing].
type Index struct {
	// Format is set by [NewWriter].
	Format    int
	ClusterID string
	Taken     time.Time
	Blobs     []Blob
	Volumes   []Volume
	// LeftOut is not the cluster's data, or is excluded by a setting. It does not make the backup incomplete.
	LeftOut []Omission
}

// Blob is a file of an image that the cluster keeps.
type Blob struct {
	// Digest is "sha256:...".
	Digest string
	Size   int64
}

func (b Blob) path() string { return "blobs/" + strings.Replace(b.Digest, ":", "/", 1) }

// Volume is the data that one node has under a name.
type Volume struct {
	Name string
	// Node is the host name of the node NodeID.
	Node, NodeID string
	// Labels are those of the engine's volume.
	Labels map[string]string `json:",omitempty"`
	// Size is the space on the node's disk, as measured shortly before the backup.
	Size int64
	// Dir is the volume's directory in the archive. It is set by [NewWriter].
	Dir string
	// Batch is the same for volumes that are captured, and retried, together. It is 0 in format 1.
	Batch int `json:",omitempty"`
	// Path is set for a directory or file of the host, and Target, a path in the container, for a replica volume.
	Path, Target string `json:",omitempty"`
}

// IsNamed reports whether it is a named volume.
func (v Volume) IsNamed() bool { return v.Path == "" && v.Target == "" }

// Contains reports whether other is at or below the host path of v, whatever their nodes are.
func (v Volume) Contains(other Volume) bool {
	return v.Path != "" && strings.HasPrefix(other.Path+"/", v.Path+"/")
}

// Title returns the name with the node, and with the host path if there is one.
func (v Volume) Title() string {
	if v.Path != "" {
		return v.Name + " on " + v.Node + " at " + v.Path
	}
	return v.Name + " on " + v.Node
}

// Omission is something that a backup does not have.
type Omission struct {
	// What is a text such as "volume db on node a".
	What, Why string
	// Volume and NodeID are set if it is a volume.
	Volume, NodeID string `json:",omitempty"`
	// Cache is set if a setting leaves the volume out. After a recovery its services start without it; for any other
	// volume that the backup lacks, they wait.
	Cache bool `json:",omitempty"`
}

func (o Omission) String() string { return o.What + ": " + o.Why }

// End is the last part of a backup.
type End struct {
	// Complete is false if something is Missing or Inconsistent. It and Checksums are set by [Writer.Close].
	Complete bool
	Missing  []Omission `json:",omitempty"`
	// Stored by 0.10: missing data outside named volumes. It is only read, and made a backup "partial".
	Unsaved []Omission `json:",omitempty"`
	// Inconsistent has the groups of volumes that should be from the same point in time, but are not.
	Inconsistent []Omission `json:",omitempty"`
	// Stored by 0.10: the links that leave a volume, in addition to [Index.LeftOut]. It is only read.
	LeftOut []Omission `json:",omitempty"`
	// Taken has the time of each volume's data, by its node's clock. The key is [Volume.Dir].
	Taken map[string]time.Time `json:",omitempty"`
	// Checksums has the SHA-256 of each part, as in its seal.
	Checksums map[string]string
}

// withDirs returns the volumes, each with a directory of its own. The name of a volume cannot contain "@".
func withDirs(volumes []Volume) []Volume {
	count := map[string]int{}
	for _, v := range volumes {
		count[v.Name]++
		count[v.Name+"@"+v.Node]++
	}
	var all []Volume
	for _, v := range volumes {
		name := v.Name + "@" + v.Node
		if count[v.Name] == 1 {
			name = v.Name
		} else if count[name] > 1 || strings.Contains(v.Node, "/") {
			name = v.Name + "@" + v.NodeID
		}
		v.Dir = "volumes/" + name + "/"
		all = append(all, v)
	}
	return all
}
