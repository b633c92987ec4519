package cluster

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// EngineGoneMessage is the status message of a node whose daemon is connected while its Docker Engine does not respond.
// It is stored and compared, so it must never be reworded.
//
// The stored state of such a node is Ready, because it sends heartbeats and routes connections. Managers of earlier
// releases mark only Ready nodes as Down, so with any other state they would never notice that the machine has failed.
const EngineGoneMessage = "the Docker Engine does not answer"

// EngineGone reports whether the node is connected, but has no engine. It keeps the tasks that run and gets no others.
func (n *Node) EngineGone() bool {
	return n.Status.State == swarm.NodeStateReady && n.Status.Message == EngineGoneMessage
}

// State returns the node's state for users and for the choice of nodes: disconnected if its engine is gone.
func (n *Node) State() swarm.NodeState {
	if n.EngineGone() {
		return swarm.NodeStateDisconnected
	}
	return n.Status.State
}

// EndedWithEngineText is a part of the error of a task whose container ended while its engine was stopping or gone. It
// serves as a code, because a task's status has no field for one: it is stored, and nodes of earlier releases send it
// too. So it must never be reworded.
const EndedWithEngineText = "the container stopped while the Docker Engine was not running"

// EndedWithSlowEngineText is like [EndedWithEngineText], for an engine that runs but does not respond in time.
const EndedWithSlowEngineText = "the container stopped while the Docker Engine was too slow to answer"

// EndedWithEngine reports whether the task failed because of its node's engine, and not by its own fault.
func (t *Task) EndedWithEngine() bool {
	return t.Status.State == swarm.TaskStateFailed &&
		(strings.Contains(t.Status.Err, EndedWithEngineText) || strings.Contains(t.Status.Err, EndedWithSlowEngineText))
}
