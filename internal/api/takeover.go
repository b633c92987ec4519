package api

import "github.com/docker/docker/api/types/swarm"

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
}

// ComposeResponse has the matching projects of all nodes.
type ComposeResponse struct {
	Projects []ComposeProject
	// Unreachable names the nodes that are Ready, but have not responded.
	Unreachable []string
	// Skipped names those that were not asked, because they are down or too old.
	Skipped []string
}

// ComposeProject is what one node has of a project.
type ComposeProject struct {
	Name, Dir    string
	Files        []string
	NodeID, Node string
	// IsActive is set if the node accepts new tasks.
	IsActive bool
	// Containers are ordered by their replica numbers.
	Containers []ComposeContainer
	Networks   []ComposeNetwork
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
}

// TakeOverRequest has the steps that free a project's data, ports and network names. It may be repeated.
type TakeOverRequest struct {
	NodeID, Project string
	Pulls           []TakeOverPull
	// Stop has the ids of containers. Each group stops before the next one.
	Stop  [][]string
	Loans []VolumeLoan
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
