package engineapi

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
)

// These endpoints serve 'miniswarm service run'. A one-off task runs a single command with a service's spec, but is not
// a replica. The open request holds the task: unless it is detached, the task is removed when the client disconnects.

// runHeartbeat is how often an unchanged status is sent again. Only a write finds out that a client's machine is gone.
const runHeartbeat = 30 * time.Second

// runOneOff creates the task of a one-off command, and streams its status for as long as the client is connected.
func runOneOff(c Manager, w http.ResponseWriter, r *http.Request, req api.RunRequest) error {
	if c.OneOffs() == nil {
		return errNoSuchPage
	}
	id := c.IDs().Next()
	defer c.OneOffs().Hold(id)()
	var created *cluster.Task
	ctx, cancel := context.WithTimeout(r.Context(), managerTimeout)
	defer cancel()
	_, err := c.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		svc, err := objects.Find[*cluster.Service](snap, cluster.KindService, r.PathValue("id"))
		if err != nil {
			return nil, err
		}
		now := time.Now()
		if created, err = oneoff.NewTask(snap, svc, req, id, now); err != nil {
			return nil, err
		}
		return &cluster.Txn{Time: now, Changes: []cluster.Change{cluster.CreateOf(created)}}, nil
	})
	if err != nil {
		return err
	}
	if last := reportOneOff(r.Context(), c, w, created); !req.Detach || last.Ended && !last.Exited {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), managerTimeout)
		defer cancel()
		// After an error, the leader's timed work removes the task.
		_ = changeOneOff(ctx, c, id, oneoff.Remove)
	}
	return nil
}

// reportOneOff sends each new status of a task. It returns the last one when the client has left, or when a detached
// task has started or ended.
func reportOneOff(ctx context.Context, c Manager, w http.ResponseWriter, created *cluster.Task) (last api.RunStatus) {
	snap, events, stop := c.Watch()
	defer func() { stop() }()
	heartbeat := time.NewTicker(runHeartbeat)
	defer heartbeat.Stop()
	w.Header().Set("Content-Type", "application/x-ndjson")
	for repeat, renewed := true, false; ; snap, _, _ = c.Stale() {
		if st := oneoff.Status(snap, created); !last.Ended && (repeat || st != last) {
			sent := st
			if last.Node == "" && st.Node != "" {
				sent.Warning = strings.Join(oneoff.Warnings(snap, snap.Task(created.ID)), "\n")
			}
			if last = st; json.NewEncoder(w).Encode(sent) != nil || http.NewResponseController(w).Flush() != nil {
				return last
			}
		}
		if created.OneOff.Detached && (last.Ended || last.State == swarm.TaskStateRunning) {
			return last
		}
		select {
		case <-ctx.Done():
			return last
		case <-heartbeat.C:
			repeat = true
		case _, open := <-events:
			if !open && renewed { // a watch that lags has had events, so the manager has stopped
				return last
			}
			if repeat, renewed = false, !open; renewed {
				stop()
				_, events, stop = c.Watch()
			}
		}
	}
}

// changesOneOff returns the endpoint that makes a change to the one-off task in the path.
func changesOneOff(change func(*cluster.Task) cluster.Change) endpoint {
	return func(c Manager, w http.ResponseWriter, r *http.Request) error {
		if err := changeOneOff(r.Context(), c, r.PathValue("id"), change); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
}

func changeOneOff(ctx context.Context, c Manager, ref string, change func(*cluster.Task) cluster.Change) error {
	_, err := c.Update(ctx, func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		t, err := objects.FindTask(snap, ref)
		switch {
		case err != nil:
			return nil, err
		case t.OneOff == nil:
			return nil, apierror.Conflict("task %s was not made by 'miniswarm service run'; "+
				"to stop a replica, use 'miniswarm service scale' or 'miniswarm service restart'", ref)
		}
		return &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{change(t)}}, nil
	})
	return err
}
