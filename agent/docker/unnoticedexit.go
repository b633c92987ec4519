package docker

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/container"
)

// exitNoticeLimit is how long the engine may take to notice that a container's process has exited. The limit matters
// only for a runtime whose processes this daemon does not recognize.
const exitNoticeLimit = 10 * time.Second

// awaitUnnoticedExit detects a container whose process has exited although the engine still says that it runs. It waits
// for the engine to catch up, and returns the result of the exit. The engine reports an exit only after its cleanup,
// which takes seconds on a busy machine. If such a task counted as running, an update would go on and stop the next
// healthy replica.
func (c *Controller) awaitUnnoticedExit(
	ctx context.Context, sub *Subscription, have container.InspectResponse,
) (exited bool, err error) {
	if c.rt.Processes == nil {
		return false, nil
	}
	if runs, known := c.rt.Processes.Runs(have.ID, have.State.Pid); runs || !known {
		return false, nil
	}
	limit := time.NewTimer(exitNoticeLimit)
	defer limit.Stop()
	for have.State.Running {
		select {
		case <-sub.C:
		case <-limit.C:
			return false, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
		if have, err = c.inspect(ctx); err != nil {
			return false, err
		}
	}
	return true, c.exit(ctx, have)
}
