package dispatcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

// This file reads a task's log from its node, on a stream of its own (streams.go). A request with Kept asks for the
// retained logs of removed tasks.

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
