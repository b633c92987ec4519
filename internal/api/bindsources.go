package api

import "github.com/miniswarm/miniswarm/cluster"

// This file has the query that a deployment sends before it converts bind mounts. A seed is the version of a project
// directory that fills a volume. edits.go defines edits and obstacles.

// BindSources asks which host paths and volumes exist on each node, so that a deployment can decide what becomes of its
// bind mounts.
const BindSources Route = "POST /miniswarm/plan/bind-sources" // SourcesRequest; SourcesResponse

// SourcesRequest names what a deployment must know of each node.
type SourcesRequest struct {
	Paths, Volumes []string
	// Measure and Digest are as in a [PathQuery].
	Measure, Digest []string `json:",omitempty"`
	// Networks asks for the nodes' own networks.
	Networks bool `json:",omitempty"`
	// Images has ids of images that the cluster should keep.
	Images []string
	// Constraints has the placement constraints of each service, by its name.
	Constraints map[string][]string
	// Seeds has, for some of the Volumes, the id of the files that they should get.
	Seeds map[string]string `json:",omitempty"`
	// Listings describes the Seeds, by volume.
	Listings map[string]Listing `json:",omitempty"`
	// SeedsOf names deployed services. Their volumes and seeds replace Volumes and Seeds.
	SeedsOf []string `json:",omitempty"`
}

// SourcesResponse has all nodes, ordered by name.
type SourcesResponse struct {
	Nodes []NodeSources
	// LostImages are those of the request that no manager has, as after a recovery.
	LostImages []string `json:",omitempty"`
	// Only commands of 0.10 read PlacementGroups; see [SourcesResponse.ForPreviousRelease].
	PlacementGroups bool `json:",omitempty"`
	// HostData is set if the caller may use host paths, which a deploy key may not.
	HostData bool `json:",omitempty"`
	// Moves has the nodes that the requested volumes have left, by volume.
	Moves map[string][]cluster.OutdatedVolume `json:",omitempty"`
}

// NodeSources says which parts of a [SourcesRequest] apply to a node.
type NodeSources struct {
	ID, Name string
	// Services are those whose constraints the node meets.
	Services []string
	Drained  bool              `json:",omitempty"`
	Allowed  cluster.Allowance `json:",omitzero"`
	// Silent is set if the node has not responded. Otherwise it has all paths but the Missing ones.
	Silent  bool     `json:",omitempty"`
	Missing []string `json:",omitempty"`
	// Kinds describes the paths that it has.
	Kinds map[string]PathKind `json:",omitempty"`
	// Facts has more about them, from feature level 7.
	Facts map[string]PathFacts `json:",omitempty"`
	// Networks has the drivers of its engine's own networks, by name. It is nil if the node is unreachable or too old,
	// and for deploy keys.
	Networks map[string]string `json:",omitzero"`
	// Volumes are from its last report.
	Volumes []string `json:",omitempty"`
	// Obstacles says for each of the node's Volumes why the seed cannot be applied, "" if it can. Older nodes omit this
	// field.
	Obstacles map[string]string `json:",omitempty"`
	// Edits has the details, from feature level 6.
	Edits map[string]EditCheck `json:",omitempty"`
}
