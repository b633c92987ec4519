package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/service/logretention"
)

const (
	retainedLogsDir = "logs"
	// maxSaves logs are saved at a time. A container waits at most saveWait for its turn, and then saveLimit for its
	// last maxSavedEntries.
	maxSaves, saveWait, saveLimit = 4, 5 * time.Minute, time.Minute
	maxSavedEntries               = "1000000"
	// removalWait is how long a reader waits for logs that are being saved. The manager waits longer for its first line.
	removalWait = 5 * time.Second
)

// logRetainer implements log retention. It wraps an engine, and saves the log of a task's container before removing the
// container.
type logRetainer struct {
	engineclient.Engine
	store   *logretention.Store
	worker  *worker
	log     *slog.Logger
	turns   chan struct{}
	saved   sync.Map // ids of the containers whose log was saved, until they are gone
	failure pacing.Failure
}

// Remove implements engineclient.Engine. It removes the container even if the log cannot be saved, unless ctx has
// ended.
func (lr *logRetainer) Remove(ctx context.Context, id string) error {
	var saveErr error
	if _, done := lr.saved.Load(id); !done && lr.store.Limits().Age > 0 {
		saveErr = lr.save(ctx, id)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	err := lr.Engine.Remove(ctx, id)
	if saveErr != nil && errors.Is(err, engineclient.ErrUnavailable) {
		return err // the next attempt reads the log again
	}
	if saveErr != nil && !cerrdefs.IsNotFound(saveErr) && !cerrdefs.IsNotImplemented(saveErr) {
		lr.failed(fmt.Errorf("save the log of container %.12s: %w", id, saveErr))
	}
	if lr.saved.Delete(id); err != nil {
		lr.saved.Store(id, true)
	}
	return err
}

func (lr *logRetainer) failed(err error) {
	if due, _ := lr.failure.Failed(time.Now(), ""); due {
		lr.log.Warn("cannot keep removed tasks' logs", "err", err, "effect", "'service logs --since' may lack lines",
			"todo", "if this repeats, run 'miniswarm doctor' on this node")
	}
}

func (lr *logRetainer) save(ctx context.Context, id string) error {
	c, err := lr.Inspect(ctx, id)
	limits := lr.store.Limits()
	if err != nil || c.State.Status == container.StateCreated ||
		!limits.Keeps(c.Config.Labels[engineclient.LabelServiceID]) {
		return err
	}
	select {
	case lr.turns <- struct{}{}:
		defer func() { <-lr.turns }()
	case <-time.After(saveWait):
		return fmt.Errorf("other logs were being saved for %s", saveWait)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, saveLimit, fmt.Errorf("reading it took more than %s", saveLimit))
	defer cancel()
	req := protocol.LogRequest{
		Stdout: true, Stderr: true, Details: true, Tail: maxSavedEntries,
		Since: strconv.FormatInt(max(0, time.Now().Add(-limits.Age).Unix()), 10),
	}
	return lr.store.Save(lr.describe(c), func(each func(protocol.LogMessage) error) error {
		_, err := readEngineLog(ctx, lr.Engine, c, req, each)
		return cmp.Or(context.Cause(ctx), err)
	})
}

// describe returns what is retained about a container's task. The agent may have forgotten the task.
func (lr *logRetainer) describe(c container.InspectResponse) logretention.Task {
	labels := c.Config.Labels
	retained := logretention.Task{Container: c.ID}
	retained.ID, retained.ServiceID = labels[engineclient.LabelTaskID], labels[engineclient.LabelServiceID]
	name := strings.TrimSuffix(labels[engineclient.LabelTaskName], "."+retained.ID)
	slot := name[strings.LastIndexByte(name, '.')+1:]
	retained.Slot, _ = strconv.Atoi(slot) // 0 for the id of a node
	retained.OneOff = slot == "run"
	if r := lr.worker.runnerOf(retained.ID); r != nil {
		t, st := r.current()
		spec, _ := json.Marshal(t.Spec.ContainerSpec) // it came as JSON
		retained.Release, retained.Ended = fmt.Sprintf("%.8x", sha256.Sum256(spec)), st.Timestamp
		retained.Crashed = exitedUnexpectedly(t, st.State) && !retained.OneOff
	}
	return retained
}

// exitedUnexpectedly reports whether a task has failed, or has exited with code 0 although it is no job.
func exitedUnexpectedly(t *cluster.Task, state swarm.TaskState) bool {
	if state == swarm.TaskStateComplete {
		return t.JobIteration == nil
	}
	return state == swarm.TaskStateFailed
}

// services returns the ids of the services of which this node has logs or tasks. If the list is not complete, the
// leader must not get it: its response would remove the logs of the other services.
func (lr *logRetainer) services() (ids []string, complete bool) {
	for _, r := range lr.worker.allRunners() { // first, because a task is forgotten after its log was saved
		t, _ := r.current()
		ids = append(ids, t.Owner())
	}
	stored, err := lr.store.Services()
	if err != nil {
		lr.failed(err)
	}
	return slices.Compact(slices.Sorted(slices.Values(append(ids, stored...)))), err == nil
}

// read serves a request for retained logs. It first waits for the tasks that the managers have just removed.
func (lr *logRetainer) read(ctx context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error {
	ctx, cancel := context.WithTimeout(ctx, removalWait)
	defer cancel()
	var unsaved error
	for _, r := range lr.worker.allRunners() {
		if t, _ := r.current(); r.isRemoved() && req.Kept.Includes(t.Owner()) {
			select {
			case <-r.done:
			case <-ctx.Done():
				if lr.worker.runnerOf(t.ID) != nil {
					unsaved = fmt.Errorf("the log of task %.12s is still being saved; try again in a minute", t.ID)
				}
			}
		}
	}
	return cmp.Or(lr.store.Read(req, each), unsaved)
}
