package dispatcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/wakeup"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

// This file reads a task's log from its node. Current agents serve logs on a separate stream (streams.go). Older ones
// send the lines in their session, the control connection, and a logRelay buffers them. A request with Kept asks for
// the retained logs of removed tasks.

// maxRelayBytes bounds the log data of one request that waits for a slow reader. The log must never block the session,
// because heartbeats use the same connection. Beyond the bound, the request ends with an error.
const maxRelayBytes = 64 << 20

// lineOverhead is the memory that a log line needs besides its text and details.
const lineOverhead = 128

// errSlowReader ends a log request whose reader does not keep up.
var errSlowReader = fmt.Errorf("the rest of a task's log was dropped, because more than %d MiB of it "+
	"arrived faster than it could be shown; request fewer lines with --tail or --since", maxRelayBytes>>20)

// logRelay carries one task's log from its node to one reader.
type logRelay struct {
	session *session      // the session that the log arrives through
	more    chan struct{} // capacity 1; wakes the reader

	mu    sync.Mutex
	lines []protocol.LogMessage // guarded by mu
	bytes int                   // guarded by mu
	ended bool                  // guarded by mu
	err   error                 // guarded by mu
}

func (r *logRelay) add(m protocol.LogMessage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended {
		return
	}
	if r.bytes += len(m.Data) + len(m.Details) + lineOverhead; r.bytes > maxRelayBytes {
		r.ended, r.err = true, errSlowReader
	} else {
		r.lines = append(r.lines, m)
	}
	wakeup.Send(r.more)
}

func (r *logRelay) end(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.ended {
		r.ended, r.err = true, err
		wakeup.Send(r.more)
	}
}

// take returns the lines that have arrived, and whether the log ends after them.
func (r *logRelay) take() (lines []protocol.LogMessage, ended bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	lines, r.lines, r.bytes = r.lines, nil, 0
	return lines, r.ended, r.err
}

// TaskLogs reads the log of a task from its node and calls each for every line. It returns nil at the end of the log,
// and an error if the node disconnects or ctx ends.
func (d *Dispatcher) TaskLogs(
	ctx context.Context, nodeID string, req protocol.LogRequest, each func(protocol.LogMessage) error,
) error {
	d.awaitFirstSession(ctx, nodeID)
	d.mu.Lock()
	s := d.sessions[nodeID]
	d.mu.Unlock()
	switch {
	case s == nil:
		return fmt.Errorf("node %s is not available", nodeID)
	case req.Kept != nil && !s.keepsLogs.Load():
		return nil
	case !s.logStream.Load():
		return d.logsInSession(ctx, s, req, each)
	}
	err := s.logs.Read(ctx, func(ctx context.Context) (net.Conn, error) { return d.Dial(ctx, nodeID) }, req, each)
	return s.logError(ctx, err)
}

// logError says why a log ended. A failure on the node, such as damaged data, is not a lost connection.
func (s *session) logError(ctx context.Context, err error) error {
	if fault, ok := errors.AsType[tasklog.SourceError](err); ok {
		return fmt.Errorf("node %s: %w", s.nodeID, fault)
	}
	if errors.Is(err, tasklog.ErrInterrupted) {
		return cmp.Or(ctx.Err(), s.errDisconnected())
	}
	return err
}

// logsInSession is TaskLogs for an older agent, which sends logs in its session.
func (d *Dispatcher) logsInSession(
	ctx context.Context, s *session, req protocol.LogRequest, each func(protocol.LogMessage) error,
) error {
	req.ID = d.cfg.IDs.Next()
	d.mu.Lock()
	if d.sessions[s.nodeID] != s {
		d.mu.Unlock()
		return s.errDisconnected()
	}
	r := &logRelay{session: s, more: make(chan struct{}, 1)}
	d.logs[req.ID] = r
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		delete(d.logs, req.ID)
		d.mu.Unlock()
		s.request(protocol.ToAgent{LogCancel: &protocol.LogCancel{ID: req.ID}})
	}()
	s.request(protocol.ToAgent{LogRequest: &req})
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.more:
		}
		lines, ended, err := r.take()
		for _, m := range lines {
			if err := each(m); err != nil {
				return err
			}
		}
		if ended {
			return err
		}
	}
}

// relayLogLine passes a line to the reader who requested the log through this session.
func (d *Dispatcher) relayLogLine(from *session, m protocol.LogMessage) {
	if r := d.logRelay(from, m.ID); r != nil {
		r.add(m)
	}
}

func (d *Dispatcher) endLogRelay(from *session, e protocol.LogEnd) {
	r := d.logRelay(from, e.ID)
	switch {
	case r == nil:
	case e.Err != "":
		r.end(fmt.Errorf("node %s: %s", from.nodeID, e.Err))
	default:
		r.end(nil)
	}
}

// logRelay returns the relay of a request, or nil if the request went to another session.
func (d *Dispatcher) logRelay(from *session, id string) *logRelay {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r := d.logs[id]; r != nil && r.session == from {
		return r
	}
	return nil
}
