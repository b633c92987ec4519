package cluster

// LabelHostData is a label of a service in a stack. It lists, as JSON, the [HostData] that the service mounts.
// "stack deploy" writes it. As a label, it changes without replacing a task.
const LabelHostData = "io.miniswarm.host-data"

// HostData is a directory or file on the nodes that the cluster treats as a volume.
type HostData struct {
	// Volume is its name among the volumes.
	Volume string `json:",omitempty"`
	// Path is clean and absolute. Services mount it, or something below it.
	Path string `json:",omitempty"`
	// File is set if Path is a regular file.
	File bool `json:",omitempty"`
	// ReadOnly is set for a project's file or directory to which no service writes.
	ReadOnly bool `json:",omitempty"`
	// Large is ignored. Releases up to 0.10 stored it for a directory that they did not back up.
	Large bool `json:",omitempty"`
}
