package api

// PathQuery asks a node about the sources of bind mounts. The response has [PathFacts] by path.
type PathQuery struct {
	Paths []string
	// Measure and Digest have those of the Paths whose size or digest is needed.
	Measure, Digest []string `json:",omitempty"`
}

// PathFacts describes a path on a node.
type PathFacts struct {
	// Kind is empty if the path is missing, or its disk is not mounted.
	Kind PathKind
	// File is set for a regular file on a local file system, and SharedFile for one on a network or FUSE file system.
	File, SharedFile bool `json:",omitempty"`
	// SQLite is set for a file with the header of a SQLite database, from 0.11.
	SQLite bool `json:",omitempty"`
	// Registered is set if the path has a volume's name, although miniswarm did not create it.
	Registered bool `json:",omitempty"`
	// ID tells this file or directory from its copies.
	ID    string `json:",omitempty"`
	Bytes int64  `json:",omitempty"`
	// Small is set if Bytes is the whole size. Before 0.11, backups left out other paths.
	Small bool `json:",omitempty"`
	// Digest is empty if the path is too large to compare.
	Digest string `json:",omitempty"`
}
