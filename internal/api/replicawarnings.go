package api

import (
	"github.com/docker/docker/api/types/swarm"
)

// ReplicaWarnings is what a node knows to be wrong with its replicas of a service.
type ReplicaWarnings struct {
	Warnings []string
	// Notes are about states that may be intended.
	Notes []string `json:",omitempty"`
	// Closed has a published port once for each replica that does not listen on it. Another program holds Taken ones.
	Closed, Taken []swarm.PortConfig `json:",omitempty"`
	SetAside      []SetAside         `json:",omitempty"`
}

// SetAside is a volume with writes to the path Target that a replica has lost to the start of a task.
type SetAside struct{ TaskID, Target, Volume string }
