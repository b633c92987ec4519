package api

import "github.com/docker/docker/api/types/swarm"

// The routes of one-off tasks.
const (
	RunTask   Route = "POST /miniswarm/services/{id}/run" // RunRequest; a RunStatus in each line
	StartTask Route = "POST /miniswarm/tasks/{id}/start"  // only a status
	StopTask  Route = "POST /miniswarm/tasks/{id}/stop"   // the same
)

// RuntimeOneOff is a value of the filter "runtime" of GET /tasks. Without it the list has no one-off tasks, because
// Docker's clients would take them for replicas, and proxies would send them traffic.
const RuntimeOneOff = "one-off"

// RunRequest says how a one-off task differs from the replicas of its service. Zero fields change nothing.
type RunRequest struct {
	Command []string `json:",omitempty"`
	// Entrypoint also drops the service's command. The empty one drops the entrypoint of the image.
	Entrypoint *string `json:",omitempty"`
	// Env has NAME=VALUE, or NAME to unset a variable. Values are no templates.
	Env           []string `json:",omitempty"`
	User, Workdir string   `json:",omitempty"`
	Interactive   bool     `json:",omitempty"`
	TTY           bool     `json:",omitempty"`
	Height, Width uint16   `json:",omitempty"`
	// Detach starts the task at once, and lets it outlast the request. Otherwise it waits in the state READY for
	// StartTask, so that the client can attach to it first, and is removed when the request ends.
	Detach bool `json:",omitempty"`
}

// RunStatus says how far a one-off task has come.
type RunStatus struct {
	TaskID string
	State  swarm.TaskState
	// Node is the host name of the task's node, "" while it has none.
	Node string `json:",omitempty"`
	// Waiting is why the task does not get further at present.
	Waiting string `json:",omitempty"`
	// Warning is sent once. It has a line for each warning.
	Warning string `json:",omitempty"`
	// Stopping is why the cluster stops the task.
	Stopping string `json:",omitempty"`
	// Ended is set in the last status, with the exit code that "docker run" would have. Exited is set if the command
	// has run and exited by itself. Failure has what the exit code does not say.
	Ended, Exited bool   `json:",omitempty"`
	ExitCode      int    `json:",omitempty"`
	Failure       string `json:",omitempty"`
}
