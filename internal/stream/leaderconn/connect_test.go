package leaderconn

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/handshakequeue"
)

// manager returns a connection to a manager in memory that responds to every request with what respond returns.
func manager(respond func() string) net.Conn {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		r := bufio.NewReader(server)
		if _, err := http.ReadRequest(r); err != nil {
			return
		}
		fmt.Fprint(server, respond())
		_, _ = r.ReadByte() // until the client closes the connection
	}()
	return client
}

func TestManagerThatNeverRespondsTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := func(context.Context, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				r := bufio.NewReader(server)
				for _, err := r.ReadByte(); err == nil; _, err = r.ReadByte() {
				}
			}()
			return client, nil
		}
		began := time.Now()
		if _, _, err := Connect(t.Context(), dial, []string{"a"}, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
		if d := time.Since(began); d != Timeout {
			t.Errorf("gave up after %s, want %s", d, Timeout)
		}
	})
}

// One manager's machine is dead, and the other manager has no leader yet. The new leader must be found as soon as it is
// elected. If the node waited for the dead manager to time out, the new leader would have marked it as down.
func TestNewLeaderIsFoundWhileADeadManagerTimesOut(t *testing.T) {
	findNewLeader(t, "503 Service Unavailable")
	findNewLeader(t, "421 Misdirected Request\r\n"+protocol.HeaderLeader+": dead")
}

// findNewLeader has a manager that responds with refusal until it is elected.
func findNewLeader(t *testing.T, refusal string) {
	synctest.Test(t, func(t *testing.T) {
		const elected = nextManagerDelay + retryDelay/2
		began := time.Now()
		dial := func(ctx context.Context, addr string) (net.Conn, error) {
			if addr == "dead" {
				<-ctx.Done()
				return nil, context.Cause(ctx)
			}
			return manager(func() string {
				if time.Since(began) < elected {
					return "HTTP/1.1 " + refusal + "\r\nContent-Length: 0\r\n\r\n"
				}
				return "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\n" +
					"Upgrade: " + protocol.UpgradeStream + "\r\n\r\n"
			}), nil
		}
		s, addr, err := Connect(t.Context(), dial, []string{"dead", "alive"}, 0)
		if err != nil || addr != "alive" {
			t.Fatalf("connected to %q: %v", addr, err)
		}
		defer s.Close()
		if d := time.Since(began); d > elected+retryDelay {
			t.Errorf("connected after %s, the leader was elected after %s", d, elected)
		}
	})
}

func TestBusyLeaderNamesAPause(t *testing.T) {
	for header, want := range map[string]time.Duration{"": 0, "-1": 0, "3": 3 * time.Second, "999": 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			dial := func(context.Context, string) (net.Conn, error) {
				return manager(func() string {
					return "HTTP/1.1 503 Busy\r\nContent-Length: 0\r\nRetry-After: " + header + "\r\n\r\n"
				}), nil
			}
			if _, _, err := Connect(t.Context(), dial, []string{"a"}, 0); RetryAfter(err) != want {
				t.Errorf("Retry-After %q: pause of %s, want %s (%v)", header, RetryAfter(err), want, err)
			}
		})
	}
}

func TestRefusedHandshakeMeansAPause(t *testing.T) {
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		if len(handshakequeue.Protocols(ctx)) == 1 {
			t.Error("the handshake does not say that it is for a session")
		}
		return nil, &net.OpError{Op: "remote error", Err: tls.AlertError(80)}
	}
	if _, _, err := Connect(t.Context(), dial, []string{"a"}, 0); RetryAfter(err) != handshakequeue.RetryAfter {
		t.Errorf("pause of %s, want %s (%v)", RetryAfter(err), handshakequeue.RetryAfter, err)
	}
}
