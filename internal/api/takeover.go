package api

import (
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
)

// The routes with which a stack takes over from Docker Compose (package takeover). {id} is the stack's name.
const (
	FindCompose   Route = "POST /miniswarm/plan/compose/{id}"          // ComposeQuery; ComposeResponse
	TakeOver      Route = "POST /miniswarm/stacks/{id}/take-over"      // TakeOverRequest
	ReturnVolumes Route = "POST /miniswarm/stacks/{id}/return-volumes" // []string, the replica volumes
)

// ComposeQuery matches the Compose projects that have one of the names, or were started in the directory.
type ComposeQuery struct {
	Names []string
	Dir   string
	// TakeOver announces a takeover, so that the leader refuses it early if the caller or a node is unfit.
	TakeOver bool
	// Details asks for [ComposeDetails], in a takeover.
	Details bool `json:",omitempty"`
	// Copied has the paths of the stack's configs and secrets. Compose copies some in, so they are no written data.
	Copied []string `json:",omitempty"`
	// Data has volumes and absolute paths, for [ComposeResponse.OtherWriters].
	Data []string `json:",omitempty"`
}

// ComposeResponse has the matching projects of all nodes.
type ComposeResponse struct {
	Projects []ComposeProject
	// OtherWriters has those containers and mounts of other projects that can write to [ComposeQuery.Data].
	OtherWriters []ComposeProject `json:",omitempty"`
	// Unreachable names the nodes that are Ready, but have not responded.
	Unreachable []string
	// Skipped names those that were not asked, because they are down or too old.
	Skipped []string
}

// ComposeProject is what one node has of a project.
type ComposeProject struct {
	Name, Dir     string
	Files         []string
	EnvFiles      []string `json:",omitempty"`
	NodeID, Node  string
	IsOtherWriter bool `json:",omitempty"`
	// IsActive is set if the node accepts new tasks.
	IsActive bool
	// Containers are ordered by their replica numbers.
	Containers []ComposeContainer
	Networks   []ComposeNetwork
	// RestoredBy is the stack whose removal has restored the project, until one of the containers starts.
	RestoredBy string `json:",omitempty"`
}

// ComposeContainer is a container of a project. Service is its key in the Compose file.
type ComposeContainer struct {
	ID, Name, Service string
	Hostname          string `json:",omitempty"`
	// Image is the name in the Compose file. Digests are known only for a takeover.
	Image   string
	Digests []string
	// StartsAtBoot is set if even the stopped container does. OneOff is set for "docker compose run".
	Running, StartsAtBoot, OneOff bool
	Mounts                        []ComposeMount
	Ports                         []swarm.PortConfig
	Details                       *ComposeDetails `json:",omitempty"`
}

// ComposeDetails has what a takeover compares with the stack. Only an administrator gets it.
type ComposeDetails struct {
	// Files and EnvFiles are those of the command that created the container.
	Files, EnvFiles     []string
	Config, ImageConfig ComposeConfig
	// HasLostTag is set if the name in the Compose file no longer leads to the container's image on its node.
	HasLostTag bool
	// Ports are as the Compose file declares them.
	Ports       []swarm.PortConfig
	FailedCheck *container.HealthcheckResult
	// Written has the directories with files that only the container has. WrittenError says why they are unknown.
	Written      []string
	WrittenError string
}

// ComposeConfig has the settings that a container may inherit from its image.
type ComposeConfig struct {
	Env, Entrypoint, Cmd []string
	Healthcheck          container.HealthConfig
}

// ComposeMount is a volume or a bind mount. Source is the volume's name, or an absolute path.
type ComposeMount struct {
	Source, Target      string
	ReadOnly, Anonymous bool
	// Empty and Lent describe an anonymous volume.
	Empty, Lent bool
}

// ComposeNetwork is a network that Compose has created for the project. Guests are other containers on it.
type ComposeNetwork struct {
	ID, Name string
	Guests   []string
	// Device is set if the bridge does not have its default name.
	Device string `json:",omitempty"`
}

// TakeOverRequest has the steps that free a project's data, ports and network names. It may be repeated.
type TakeOverRequest struct {
	NodeID, Project string
	Pulls           []TakeOverPull
	// Stop has the ids of containers. Each group stops before the next one.
	Stop  [][]string
	Loans []VolumeLoan
	// Stack is set by the leader. Without it, the node cannot record the way back.
	Stack string `json:",omitempty"`
	// KeptNetworks are external to the stack, and Subnets are those that its other networks configure.
	KeptNetworks []string `json:",omitempty"`
	Subnets      []string `json:",omitempty"`
}

// TakeOverPull is an image that nodes get before anything stops.
type TakeOverPull struct {
	Service, Image, Auth string
	NodeIDs              []string
}

// VolumeLoan gives an anonymous volume's data to a replica, until its stack is removed.
type VolumeLoan struct {
	Volume, Stack, Service, Target string
	Slot                           int
}
