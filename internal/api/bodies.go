package api

import (
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file has the JSON bodies of routes in routes.go: the check before a stack is deployed, dry runs of node changes,
// rebalancing, warnings and explanations.

// CheckRequest has the objects of a stack that is about to be deployed.
type CheckRequest struct {
	Networks []network.CreateRequest
	Secrets  []swarm.SecretSpec
	Configs  []swarm.ConfigSpec
	// Services are in the order of deployment. They name their secrets and configs, which need not exist yet.
	Services []swarm.ServiceSpec
	// Remove has the services that are removed first.
	Remove []string
	// Rename has the present names of the Services that are renamed, by their new names.
	Rename map[string]string `json:",omitempty"`
	// Placement asks for the placement groups of the Services, which are checked with them.
	Placement *StackPlacement `json:",omitempty"`
	Freed     FreedBridges    `json:",omitzero"`
}

// CheckResponse has the problems of all objects of a [CheckRequest].
type CheckResponse struct {
	FeatureLevel cluster.FeatureLevel // the leader's
	Problems     []Problem
	HostPID      HostPID
	// Groups has the values of [cluster.LabelPlacementGroup], by the names of the services.
	Groups map[string]string `json:",omitempty"`

	// Only commands of 0.10 read these; see [CheckResponse.ForPreviousRelease].
	Baselines, ImplicitData, InitServices bool `json:",omitempty"`
}

// HostPID says where the caller's services can have [cluster.LabelPID].
type HostPID struct {
	// Denied is set for a deploy key.
	Denied bool `json:",omitempty"`
	// Nodes has the ids of the nodes that allow it.
	Nodes []string `json:",omitempty"`
}

// Problem says why an object would be refused, or could not run.
type Problem struct {
	Kind, Name, Message string
	// Code, Field and Advice are those of a refusal; see package apierror.
	Code, Field, Advice string `json:",omitempty"`
	// Warning is set if the deployment may succeed all the same.
	Warning bool `json:",omitempty"`
}

// NodesRequest has the changes of nodes to simulate.
type NodesRequest struct{ Nodes []PlannedNode }

// PlannedNode is a node with its new spec. Without one, the node would be removed.
type PlannedNode struct {
	ID    string
	Spec  *swarm.NodeSpec `json:",omitempty"`
	Force bool            `json:",omitempty"`
	// MoveVolumes moves the volumes that services use off the node first.
	MoveVolumes bool `json:",omitempty"`
}

// RebalanceResponse says which replicas move.
type RebalanceResponse struct {
	// Moves includes the moves of an earlier rebalance that are still under way.
	Moves   []ReplicaMove
	Skipped []SkippedService
}

// ReplicaMove has the names of the replica and of both nodes, and the ids of the service and of the task that stops.
type ReplicaMove struct{ Replica, From, To, ServiceID, TaskID string }

// SkippedService is a service that is not rebalanced.
type SkippedService struct{ Service, Reason string }

// WarningsResponse has the warnings about a service.
type WarningsResponse struct {
	Warnings []ServiceWarning
	// URLs are the addresses of the service's domains.
	URLs []string `json:",omitempty"`
	// Closed has the published ports at which the nodes know that no replica can be reached.
	Closed   []swarm.PortConfig `json:",omitempty"`
	SetAside []SetAside         `json:",omitempty"`
}

// ServiceWarning is something that is wrong with a running service, and that only its nodes know.
type ServiceWarning struct {
	Nodes   []string
	Message string
	// Note is set if the state may be intended, so that a deployment need not repeat it.
	Note bool `json:",omitempty"`
	// Downtime is set if it explains why replicas were down, so that a failed command prints it too.
	Downtime bool `json:",omitempty"`
}

// Summary is an explanation or a plan in words. The full responses have this field too.
type Summary struct {
	Text string
	// Table is set in the plan of a stack's deployment.
	Table []ServiceRow `json:",omitempty"`
}

// FilterResults is the part of a task's explanation that says which nodes fit. It leaves out the names of the filters,
// so that it can be read from a newer daemon that has more of them.
type FilterResults struct {
	Now struct {
		Table []struct {
			Hostname string
			NodeID   string `json:"node_id"`
			Fits     bool
			Filters  []struct {
				Passed bool
				Detail string
			}
		}
	}
}

// DrainImagesResponse has a message for each image that a node needs after another's drain, and has not pulled.
type DrainImagesResponse struct {
	// Missing are the failed pulls that would leave a service without a running replica. Warnings are all others.
	Missing, Warnings []string `json:",omitempty"`
}

// NodeWarningsResponse says which replicas a change of a node parts from their volumes, and how to keep the data.
type NodeWarningsResponse struct {
	Warnings []string
	// Notes are advice that can wait.
	Notes []string `json:",omitempty"`
}
