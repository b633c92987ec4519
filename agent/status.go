package agent

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/internal/dataplane"
)

// Status is the state of an agent at one moment.
type Status struct {
	// Leader is the address of the leader of the present session, "" without a session or if the leader is
	// unresponsive.
	Leader string
	// Heard is the time of the leader's last message. Without a session it is the end of the last one, and zero if
	// there was none.
	Heard time.Time
	// Sessions counts the sessions so far.
	Sessions uint64
	// Tasks counts the tasks of this node by state.
	Tasks map[swarm.TaskState]int
	// Routing is the state of the data plane.
	Routing Routing
}

// Routing is the state of a node's data plane.
type Routing = dataplane.Status

// Status returns the agent's state. It is cheap and does not wait for the engine or the network.
func (a *Agent) Status() Status {
	st := Status{Tasks: a.worker.states(), Routing: a.dataPlane.Status()}
	a.mu.Lock()
	st.Sessions, st.Heard = a.sessionCount, a.sessionEnded
	s := a.session
	a.mu.Unlock()
	if s != nil {
		if !s.leaderUnresponsive.Load() {
			st.Leader = s.leader
		}
		st.Heard = s.lastHeard()
	}
	return st
}
