package agent

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/miniswarm/miniswarm/agent/docker"
)

// dialTask connects to a port inside a task's container, for port forwarding with "miniswarm service forward".
func (w *worker) dialTask(ctx context.Context, taskID string, port uint16) (*net.TCPConn, error) {
	r := w.runnerOf(taskID)
	if r == nil {
		return nil, errors.New("it has not reached its node yet, or was removed there; see 'miniswarm service ps'")
	}
	_, st := r.current()
	c := st.ContainerStatus
	if !isStartingOrRunning(st.State) || c == nil || c.PID == 0 {
		return nil, fmt.Errorf("it is %s, and has no running container; see 'miniswarm service ps'", st.State)
	}
	return docker.DialInside(ctx, c.ContainerID, c.PID, port)
}
