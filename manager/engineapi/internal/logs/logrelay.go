package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

// This file lets a follower read a task's log through the leader, which relays the lines from the task's node. A
// request with Kept asks for the retained logs of removed tasks.

// errLeaderGone ends a log that was read through a leader that no longer leads. The log can be resumed through the next
// leader.
var errLeaderGone = errors.New("the leader, which passes on the log from the task's node, no longer answers")

// relayedLine is one JSON document in the response to GET /miniswarm/tasks/{id}/log: a line, or the end of the log.
type relayedLine struct {
	Line *protocol.LogMessage `json:",omitempty"`
	End  *protocol.LogEnd     `json:",omitempty"`
	// Kept comes with the End of retained logs, for the previous release (internal/api/previousrelease.go).
	Kept bool `json:",omitempty"`
}

// Manager is what logs need of the manager that serves them.
type Manager interface {
	// Leader returns whether this manager leads, and otherwise the leader's node id and address.
	Leader() (self bool, nodeID, addr string)
	// Forward returns the transport for requests to another manager.
	Forward(nodeID string) http.RoundTripper
	// TaskLogs reads a task's log from its node. Only the leader can do that.
	TaskLogs(ctx context.Context, nodeID string, req protocol.LogRequest, each func(protocol.LogMessage) error) error
	// Watch returns a snapshot and the changes that follow.
	Watch() (start *cluster.Snapshot, events <-chan []cluster.Event, stop func())
}

// readTask reads a task's log. Only the leader has sessions with the nodes, so that other managers read through the
// leader.
func readTask(
	ctx context.Context, m Manager, t *cluster.Task, req protocol.LogRequest, each func(protocol.LogMessage) error,
) error {
	self, id, addr := m.Leader()
	switch {
	case self:
		return m.TaskLogs(ctx, t.NodeID, req, each)
	case addr == "":
		return errLeaderGone
	}
	q := url.Values{"node": {t.NodeID}, "since": {req.Since}, "tail": {req.Tail}}
	for name, on := range map[string]bool{
		"stdout":  req.Stdout,
		"stderr":  req.Stderr,
		"follow":  req.Follow,
		"details": req.Details,
	} {
		q.Set(name, strconv.FormatBool(on))
	}
	if req.Kept != nil {
		retained, err := json.Marshal(req.Kept)
		if err != nil {
			return err
		}
		q.Set("kept", string(retained))
	}
	u := url.URL{
		Scheme:   "https",
		Host:     addr,
		Path:     protocol.PathEngine + api.RelayLog.Path(t.ID),
		RawQuery: q.Encode(),
	}
	hr, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return err
	}
	resp, err := m.Forward(id).RoundTrip(hr)
	if err != nil {
		return fmt.Errorf("%w: %w", errLeaderGone, err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		return readRelayed(json.NewDecoder(resp.Body), each)
	case http.StatusMisdirectedRequest:
		return errLeaderGone
	}
	return httpapi.ReadError(resp, "the leader")
}

func readRelayed(dec *json.Decoder, each func(protocol.LogMessage) error) error {
	for {
		var d relayedLine
		switch err := dec.Decode(&d); {
		case err != nil:
			return fmt.Errorf("%w: %w", errLeaderGone, err)
		case d.End != nil && d.End.Err != "":
			return errors.New(d.End.Err)
		case d.End != nil:
			return nil
		case d.Line != nil:
			if err := each(*d.Line); err != nil {
				return err
			}
		}
	}
}

// Relay handles GET /miniswarm/tasks/{id}/log on the leader, for another manager.
func Relay(m Manager, w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	req := protocol.LogRequest{
		TaskID:  r.PathValue("id"),
		Stdout:  httpapi.Flag(r, "stdout"),
		Stderr:  httpapi.Flag(r, "stderr"),
		Follow:  httpapi.Flag(r, "follow"),
		Details: httpapi.Flag(r, "details"),
		Since:   q.Get("since"),
		Tail:    q.Get("tail"),
	}
	if json.Unmarshal([]byte(q.Get("kept")), &req.Kept) != nil {
		req.Kept = nil
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusOK)
	out := tasklog.NewBatchWriter(w)
	defer out.Close()
	enc := json.NewEncoder(out)
	err := m.TaskLogs(r.Context(), q.Get("node"), req,
		func(line protocol.LogMessage) error { return enc.Encode(relayedLine{Line: &line}) })
	end := protocol.LogEnd{}
	if err != nil {
		end.Err = err.Error()
	}
	_ = enc.Encode(relayedLine{End: &end, Kept: req.Kept != nil}) // fails only if the other manager is gone
}
