package engineclient

import (
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
)

// Labels of task containers, as in Docker Swarm (swarm-semantics.md, 11.8). They replace labels of the same name in
// a service's spec.
const (
	LabelNodeID      = "com.docker.swarm.node.id"
	LabelServiceID   = "com.docker.swarm.service.id"
	LabelServiceName = "com.docker.swarm.service.name"
	LabelTask        = "com.docker.swarm.task"
	LabelTaskID      = "com.docker.swarm.task.id"
	LabelTaskName    = "com.docker.swarm.task.name"
)

// Labels of the engine's networks that belong to networks of the cluster.
const (
	LabelNetworkNode = "miniswarm.node.id"
	LabelNetworkID   = "miniswarm.network.id"
	LabelNetworkName = "miniswarm.network.name"
)

// Container is the configuration of a container to create.
type Container struct {
	Name   string
	Config container.Config
	Host   container.HostConfig
	// Networks has the container's networks. The first one is that of HostConfig.NetworkMode. It is empty for the
	// engine's default network and for predefined networks.
	Networks []Connection
}

// Connection connects a container to a network.
type Connection struct {
	// Network is the engine's name of the network.
	Network  string
	Endpoint network.EndpointSettings
}
