// Package taskstep is the agent's state machine: it compares a task's observed state with its desired state, and
// chooses one step. agent/runner.go performs the steps.
package taskstep

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// Step moves a task from one state to the next. The states are ordered: NEW, ALLOCATED, PENDING, ASSIGNED, ACCEPTED,
// PREPARING, READY, STARTING, RUNNING, and then the terminal ones.
type Step uint8

// The steps.
const (
	None        Step = iota // nothing to do until the desired state changes
	Accept                  // to ACCEPTED
	ToPreparing             // from ACCEPTED to PREPARING
	Prepare                 // make networks, image and container; to READY
	ToStarting              // from READY to STARTING
	Start                   // start the container and wait until it is healthy; to RUNNING
	Wait                    // wait until the container exits; to COMPLETE or FAILED
	Stop                    // to SHUTDOWN
)

var stepNames = [...]string{"none", "accept", "to preparing", "prepare", "to starting", "start", "wait", "stop"}

func (s Step) String() string { return stepNames[s] }

// Next returns the next step of a task, by its state and its desired state (swarm-semantics.md, 2.3).
func Next(state, desired swarm.TaskState) Step {
	switch {
	case cluster.Terminal(state):
		return None
	case !cluster.Before(desired, swarm.TaskStateShutdown):
		return Stop
	case cluster.Before(desired, state): // a task never goes back
		return None
	}
	// Once they have begun, preparing, starting and running continue.
	switch state {
	case swarm.TaskStatePreparing:
		return Prepare
	case swarm.TaskStateStarting:
		return Start
	case swarm.TaskStateRunning:
		return Wait
	}
	if !cluster.Before(state, desired) {
		return None // for example, a task is held at READY until the one that it replaces has stopped
	}
	switch state {
	case swarm.TaskStateNew, swarm.TaskStateAllocated, swarm.TaskStatePending, swarm.TaskStateAssigned:
		return Accept
	case swarm.TaskStateAccepted:
		return ToPreparing
	case swarm.TaskStateReady:
		return ToStarting
	}
	return None
}

// Done returns the state after a successful step, with Swarm's message for it.
func (s Step) Done() (swarm.TaskState, string) {
	switch s {
	case Accept:
		return swarm.TaskStateAccepted, "accepted"
	case ToPreparing:
		return swarm.TaskStatePreparing, "preparing"
	case Prepare:
		return swarm.TaskStateReady, "prepared"
	case ToStarting:
		return swarm.TaskStateStarting, "starting"
	case Start:
		return swarm.TaskStateRunning, statuscode.Started.Text()
	case Wait:
		return swarm.TaskStateComplete, "finished"
	}
	return swarm.TaskStateShutdown, "shutdown"
}

// StateAfterFailure returns the final state of a task that failed: REJECTED if it never started, otherwise FAILED.
func StateAfterFailure(state swarm.TaskState) swarm.TaskState {
	if cluster.Before(state, swarm.TaskStateStarting) {
		return swarm.TaskStateRejected
	}
	return swarm.TaskStateFailed
}
