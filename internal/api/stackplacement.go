package api

// StackPlacement has what the leader must know besides the specs to form the placement groups of a stack: sets of
// services that must run on the same node, usually because they share local data (package grouping). Its maps are by
// the names of services.
type StackPlacement struct {
	Directories map[string][]HostDirectory `json:",omitempty"`
	// Generated has the constraints that the deployment has added to those in the files.
	Generated map[string]string `json:",omitempty"`
}

// HostDirectory is a bind mount of data on the nodes' own disks. It lists only nodes that meet the constraints, by id.
type HostDirectory struct {
	Path string
	// Nodes have the directory, and on Filled it is not empty. Silent lists the unreachable nodes.
	Nodes, Filled, Silent []string `json:",omitempty"`
	// Only is set if one node has the directory, and others lack it.
	Only bool `json:",omitempty"`
}

// PathKind says whether a path can hold data that belongs to its node.
type PathKind string

// The kinds of paths.
const (
	PathEmpty  PathKind = "empty"  // an empty directory on a local file system
	PathFilled PathKind = "filled" // any other directory there
	PathOther  PathKind = "other"  // no directory, or on a network or FUSE file system
)
