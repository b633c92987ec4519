package api

import "io/fs"

// This file has the messages that preview how changed project files reach a volume. A seed is one version of a project
// directory that fills a volume, identified by an id. An edit is the change from the volume's seed to another seed. A
// node withholds (does not apply) changes that could damage the data that tasks have written; an obstacle is the reason
// for withholding a whole edit.

// Listing has the entries of a project's directory, by relative path.
type Listing map[string]ListedFile

// ListedFile is an entry of a [Listing]. Nodes store it, so its fields keep their names.
type ListedFile struct {
	// Content is ListedDirectory, ListedLink with a target, or the digest of a file. It is empty for anything else.
	Content  string
	Mode     fs.FileMode
	UID, GID uint32 `json:"-"`
	Text     bool   `json:",omitempty"`
}

// Values of [ListedFile.Content].
const (
	ListedDirectory = "folder"
	ListedLink      = "link to "
)

// EditRequest asks a node whether it can apply a seed to its volume.
type EditRequest struct {
	Seed string
	// Listing describes the version before it is uploaded.
	Listing Listing `json:",omitempty"`
	// Deployed is set if a service has the version, so the node can fetch it, and may have tried to apply it.
	Deployed bool `json:",omitempty"`
}

// EditCheck is the response to an [EditRequest].
type EditCheck struct {
	// Obstacle says why the whole edit is withheld.
	Obstacle string `json:",omitempty"`
	// Withheld has the first few paths whose changes are not applied.
	Withheld []string `json:",omitempty"`
	// Authored has the first few of them that a person has changed, as opposed to a local copy of the data.
	Authored []string `json:",omitempty"`
	// Written is set if tasks have written to the volume.
	Written bool `json:",omitempty"`
	// SameAs is the volume's seed, if the edit would change none of its files.
	SameAs string `json:",omitempty"`
}
