package sim

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
)

// earlyStopEngine reports containers as stopped as soon as Stop is called, and stops them only later. The agent then
// reports SHUTDOWN too early.
type earlyStopEngine struct {
	checkedEngine
	mu       sync.Mutex
	stopping map[string]bool // guarded by mu
}

// stopDelay is how long containers of an earlyStopEngine continue to run.
const stopDelay = 6 * time.Second

func (e *earlyStopEngine) Stop(ctx context.Context, ref string, _ *time.Duration) error {
	have, err := e.Engine.Inspect(ctx, ref)
	if err != nil || !have.State.Running {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.stopping[have.ID] {
		e.stopping[have.ID] = true
		time.AfterFunc(stopDelay, func() { _ = e.Engine.Remove(context.Background(), have.ID) })
	}
	return nil
}

func (e *earlyStopEngine) reportedStopped(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.stopping[id]
}

func (e *earlyStopEngine) Inspect(ctx context.Context, ref string) (container.InspectResponse, error) {
	have, err := e.Engine.Inspect(ctx, ref)
	if err == nil && e.reportedStopped(have.ID) {
		have.State.Running, have.State.Status = false, container.StateExited
	}
	return have, err
}

func (e *earlyStopEngine) Remove(ctx context.Context, ref string) error {
	if have, err := e.Engine.Inspect(ctx, ref); err == nil && e.reportedStopped(have.ID) {
		return nil
	}
	return e.Engine.Remove(ctx, ref)
}

func (e *earlyStopEngine) List(ctx context.Context, label, value string) ([]container.Summary, error) {
	list, err := e.Engine.List(ctx, label, value)
	return slices.DeleteFunc(list, func(c container.Summary) bool { return e.reportedStopped(c.ID) }), err
}
