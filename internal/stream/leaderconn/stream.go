package leaderconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/stream/handshakequeue"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

const (
	// Timeout limits one attempt to reach a manager: connection, TLS handshake and response.
	Timeout = 3 * time.Second
	// MaxErrorBody limits how much of a manager's error response is read.
	MaxErrorBody = 4 << 10
	// maxRetrySeconds limits the pause that a manager may ask for.
	maxRetrySeconds = 10
)

// DialFunc opens a connection to a manager's cluster port.
type DialFunc func(ctx context.Context, addr string) (net.Conn, error)

// Open opens a stream at a path of one manager. A manager that is not the leader responds with a [*NotLeaderError].
func Open(ctx context.Context, dial DialFunc, addr, path string) (*upgrade.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	conn, err := dial(ctx, addr)
	if handshakequeue.Refused(err) {
		err = &unavailableError{fmt.Errorf("it is probably busy with other nodes: %w", err), handshakequeue.RetryAfter}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot reach manager %s: %w", addr, err)
	}
	unblock := context.AfterFunc(ctx, func() { _ = conn.Close() })
	s, err := requestUpgrade(conn, addr, path)
	if !unblock() && (err == nil || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe)) {
		// The connection was closed because ctx has ended, which is the reason to report.
		err = fmt.Errorf("no answer from manager %s: %w", addr, context.Cause(ctx))
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return s, nil
}

func requestUpgrade(conn net.Conn, addr, path string) (*upgrade.Conn, error) {
	s, resp, err := upgrade.Ask(conn, upgrade.NewRequest(http.MethodGet, addr, path), protocol.UpgradeStream)
	switch _, unsent := errors.AsType[upgrade.SendError](err); {
	case unsent:
		return nil, fmt.Errorf("cannot send a request to manager %s: %w", addr, err)
	case err != nil:
		return nil, fmt.Errorf("cannot read the answer of manager %s: %w", addr, err)
	case s != nil:
		return s, nil
	case resp.StatusCode == http.StatusMisdirectedRequest:
		return nil, &NotLeaderError{Addr: addr, Leader: resp.Header.Get(protocol.HeaderLeader)}
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, MaxErrorBody))
	err = fmt.Errorf("manager %s refuses the connection: %s", addr, apierror.Text(resp.Status, text))
	if resp.StatusCode == http.StatusServiceUnavailable {
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
		return nil, &unavailableError{err, time.Duration(min(max(seconds, 0), maxRetrySeconds)) * time.Second}
	}
	return nil, err
}
