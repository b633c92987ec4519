package agent

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// maxExactTail is the longest tail for which lines are counted. A longer tail counts the engine's entries.
const maxExactTail = 100_000

// readLog reads the log of a task line by line. A request that follows the log waits until the task was started.
func (a *Agent) readLog(ctx context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error {
	if req.Kept != nil {
		return a.logRetainer.read(ctx, req, each)
	}
	r := a.worker.runnerOf(req.TaskID)
	if r == nil {
		return fmt.Errorf("task %s has not reached its node yet, or was removed there", req.TaskID)
	}
	if req.Follow && !r.waitForStart(ctx) {
		return nil // the task ended without a container
	}
	_, st := r.current()
	if st.ContainerStatus == nil || st.ContainerStatus.ContainerID == "" {
		return fmt.Errorf("task %s has not been started, so it has no log; 'miniswarm service ps' shows its state",
			req.TaskID)
	}
	if err := a.readContainerLog(ctx, req, st.ContainerStatus.ContainerID, each); err != nil {
		return fmt.Errorf("cannot read the log of task %s: %w", req.TaskID, err)
	}
	return nil
}

func (a *Agent) readContainerLog(
	ctx context.Context, req protocol.LogRequest, containerID string, each func(protocol.LogMessage) error,
) error {
	c, err := a.cfg.Engine.Inspect(ctx, containerID)
	if err != nil {
		return err
	}
	read := func(req protocol.LogRequest, each func(protocol.LogMessage) error) (entries int, err error) {
		return readEngineLog(ctx, a.cfg.Engine, c, req, each)
	}
	if req, err = wholeTail(req, read); err == nil {
		_, err = read(req, each)
	}
	return err
}

// readEngineLog reads a container's log once, and returns the number of the engine's entries.
func readEngineLog(
	ctx context.Context, e engineclient.Engine, c container.InspectResponse, req protocol.LogRequest,
	each func(protocol.LogMessage) error,
) (entries int, err error) {
	body, err := e.Logs(ctx, c.ID, container.LogsOptions{
		ShowStdout: req.Stdout,
		ShowStderr: req.Stderr,
		Follow:     req.Follow,
		Details:    req.Details,
		Since:      req.Since,
		Tail:       req.Tail,
		Timestamps: true,
	})
	if err != nil {
		return 0, err
	}
	defer body.Close()
	unblock := context.AfterFunc(ctx, func() { _ = body.Close() })
	defer unblock()
	return readLines(body, c.Config.Tty, req.Details, each)
}

// wholeTail returns a request whose tail has whole lines. An engine counts entries, so its tail may have too few lines
// and begin in the middle of one.
func wholeTail(
	req protocol.LogRequest, read func(protocol.LogRequest, func(protocol.LogMessage) error) (entries int, err error),
) (protocol.LogRequest, error) {
	want, err := strconv.Atoi(req.Tail)
	if err != nil || want <= 0 || want > maxExactTail {
		return req, nil
	}
	for tail := want + 1; ; tail *= 4 {
		var times []time.Time
		entries, err := read(protocol.LogRequest{Stdout: true, Stderr: true, Since: req.Since, Tail: strconv.Itoa(tail)},
			func(m protocol.LogMessage) error { times = append(times, m.Timestamp); return nil })
		switch {
		case err != nil, entries == len(times), len(times) == 0:
			return req, err
		case len(times) > want, entries < tail:
			first := slices.MinFunc(times[max(len(times)-want, 0):], time.Time.Compare)
			// The longer tail leaves room for lines that were added meanwhile.
			req.Since, req.Tail = first.Format(time.RFC3339Nano), strconv.Itoa(2*tail)
			return req, nil
		}
	}
}
