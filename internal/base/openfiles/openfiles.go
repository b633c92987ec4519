// Package openfiles prevents "too many open files". It divides a daemon's file descriptors among the uses that grow
// with users' specs, such as published ports and networks. The rest stays free for the API, raft and the connections
// between nodes, so that a spec can always be removed again.
package openfiles

import (
	"maps"
	"strconv"

	"github.com/docker/docker/api/types/swarm"
)

// Limit is how many files a daemon may have open.
type Limit int

// usual is the limit in miniswarm's systemd unit.
const usual Limit = 1 << 20

// Hint says how to raise a limit.
const Hint = "raise the daemon's limit of open files (LimitNOFILE in systemd) and restart it"

// Ports returns how many ports the routing mesh may publish. Each has a socket for IPv4 and one for IPv6.
func (l Limit) Ports() int { return int(l / 4) }

// Networks returns how many overlay networks may have a DNS server. Each has a socket for UDP and one for TCP.
func (l Limit) Networks() int { return int(l / 16) }

// EngineCalls returns how many short requests may wait for Docker Engine at a time. Each has a connection.
func (l Limit) EngineCalls() int { return int(l / 16) }

// Pulls returns how many images may be pulled at a time. Each has a connection.
func (l Limit) Pulls() int { return int(l / 32) }

// Stops returns how many containers may be stopping at a time. Each has a connection.
func (l Limit) Stops() int { return int(l / 32) }

// Probes returns how many domains of a stack may be probed at a time. Each has a connection.
func (l Limit) Probes() int { return int(l / 16) }

// label carries the limit among the engine's labels, which managers of all releases store.
const label = "miniswarm.open-files"

// Of returns the limit in a node's description, or 0 if the node has reported none.
func Of(d swarm.NodeDescription) Limit {
	n, _ := strconv.Atoi(d.Engine.Labels[label]) // 0 without the label
	return Limit(max(n, 0))
}

// With returns the description with a limit, or without one if l is 0.
func With(d swarm.NodeDescription, l Limit) swarm.NodeDescription {
	if Of(d) == l {
		return d
	}
	labels := map[string]string{}
	maps.Copy(labels, d.Engine.Labels)
	delete(labels, label)
	if l > 0 {
		labels[label] = strconv.Itoa(int(l))
	}
	d.Engine.Labels = labels
	return d
}
