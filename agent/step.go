package agent

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// step moves a task from one state to the next. The states are ordered: NEW, ALLOCATED, PENDING, ASSIGNED, ACCEPTED,
// PREPARING, READY, STARTING, RUNNING, and then the terminal ones. This file only chooses steps; runner.go performs
// them.
type step uint8

const (
	stepNone        step = iota // nothing to do until the desired state changes
	stepAccept                  // to ACCEPTED
	stepToPreparing             // from ACCEPTED to PREPARING
	stepPrepare                 // make networks, image and container; to READY
	stepToStarting              // from READY to STARTING
	stepStart                   // start the container and wait until it is healthy; to RUNNING
	stepWait                    // wait until the container exits; to COMPLETE or FAILED
	stepStop                    // to SHUTDOWN
)

var stepNames = [...]string{"none", "accept", "to preparing", "prepare", "to starting", "start", "wait", "stop"}

func (s step) String() string { return stepNames[s] }

// nextStep returns the next step of a task, by its state and its desired state (swarm-semantics.md, 2.3). Once they
// have begun, preparing, starting and running continue. Accepting a task, and starting a ready one, needs a desired
// state beyond the present state.
func nextStep(state, desired swarm.TaskState) step {
	s, d := cluster.Rank(state), cluster.Rank(desired)
	switch {
	case d >= cluster.Rank(swarm.TaskStateShutdown):
		if cluster.Terminal(state) {
			return stepNone
		}
		return stepStop
	case s > d:
		return stepNone
	}
	switch state {
	case swarm.TaskStatePreparing:
		return stepPrepare
	case swarm.TaskStateStarting:
		return stepStart
	case swarm.TaskStateRunning:
		return stepWait
	}
	if s == d {
		return stepNone
	}
	switch state {
	case swarm.TaskStateNew, swarm.TaskStateAllocated, swarm.TaskStatePending, swarm.TaskStateAssigned:
		return stepAccept
	case swarm.TaskStateAccepted:
		return stepToPreparing
	case swarm.TaskStateReady:
		return stepToStarting
	}
	return stepNone
}

// done returns the state after a successful step, with Swarm's message for it.
func (s step) done() (swarm.TaskState, string) {
	switch s {
	case stepAccept:
		return swarm.TaskStateAccepted, "accepted"
	case stepToPreparing:
		return swarm.TaskStatePreparing, "preparing"
	case stepPrepare:
		return swarm.TaskStateReady, "prepared"
	case stepToStarting:
		return swarm.TaskStateStarting, "starting"
	case stepStart:
		return swarm.TaskStateRunning, statuscode.Started.Text()
	case stepWait:
		return swarm.TaskStateComplete, "finished"
	}
	return swarm.TaskStateShutdown, "shutdown"
}

// stateAfterFailure returns the final state of a task that failed: REJECTED if it never started, otherwise FAILED.
func stateAfterFailure(state swarm.TaskState) swarm.TaskState {
	if cluster.Before(state, swarm.TaskStateStarting) {
		return swarm.TaskStateRejected
	}
	return swarm.TaskStateFailed
}
