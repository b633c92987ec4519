package agent

import (
	"context"
	"net/http"
	"syscall"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// execSignalPattern is the request with which 'service exec' forwards a signal. The Engine API has none.
const execSignalPattern = "POST /tasks/{task}/exec/{id}/kill"

var execSignals = map[string]syscall.Signal{"HUP": syscall.SIGHUP, "INT": syscall.SIGINT, "TERM": syscall.SIGTERM}

// execSignaler sends signals to the commands in the containers of tasks.
type execSignaler struct {
	container func(taskID string) (id string, err error)
	inspect   func(ctx context.Context, execID string) (container.ExecInspect, error)
}

// ServeHTTP implements http.Handler.
func (s execSignaler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := s.signal(r.Context(), r.PathValue("task"), r.PathValue("id"), r.URL.Query().Get("signal")); err != nil {
		writeEngineError(w, err)
	}
}

func (s execSignaler) signal(ctx context.Context, taskID, execID, name string) error {
	sig, ok := execSignals[name]
	if !ok {
		return apierror.BadRequest("invalid signal %q: use HUP, INT or TERM", name)
	}
	containerID, err := s.container(taskID)
	if err != nil {
		return err
	}
	e, err := s.inspect(ctx, execID)
	switch {
	case err != nil:
		return err
	case e.ContainerID != containerID:
		return noSuchExec(execID)
	case e.Pid == 0:
		return apierror.Conflict("the command has not started yet")
	case !e.Running:
		return nil
	}
	return docker.SignalGroup(containerID, e.Pid, sig) // the runtime starts each command in a session of its own
}
