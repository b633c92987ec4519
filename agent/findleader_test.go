package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// A node is cut off for two and a half hours. It logs that at once, after one and ten minutes, and then every hour.
func TestMissingLeaderIsLoggedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		tries := 0
		a, err := New(Config{
			NodeID:   "n1",
			StateDir: t.TempDir(),
			Engine:   fake.New(),
			Managers: []protocol.ManagerAddr{{NodeID: "m1", Addr: "10.0.0.1:2377"}},
			Dial:     func(context.Context, string) (net.Conn, error) { tries++; return nil, errors.New("no route to host") },
			Logger:   slog.New(slog.NewTextHandler(&log, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Minute)
		defer cancel()
		if err := a.runSessions(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("it ended with %v", err)
		}
		if n := strings.Count(log.String(), "not connected to a leader"); n != 5 || tries < 1000 {
			t.Errorf("%d lines for %d attempts:\n%s", n, tries, log.String())
		}
	})
}

// A cause that needs a person is logged at once, although the node has just logged that it has no leader.
func TestRejectedLeaderIsLoggedAtOnce(t *testing.T) {
	withWorld(t, func(w *world) {
		_ = w.stop()
		var log bytes.Buffer
		w.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		w.config.OnEpoch = func(uint64) error { return errors.New("disk full") }
		w.start()
		a := w.manager("a")
		a.set(func() { a.epoch = 7 })
		a.hangUp()
		time.Sleep(30 * time.Second)
		_ = w.stop()
		if n := strings.Count(log.String(), "disk full"); n != 1 {
			t.Errorf("%d lines with the cause:\n%s", n, &log)
		}
		w.start()
	})
}

func TestPlainText(t *testing.T) {
	for cause, want := range map[error]string{
		context.DeadlineExceeded: "read: timed out",
		io.EOF:                   "read: the connection was closed",
		io.ErrUnexpectedEOF:      "read: the connection was closed",
	} {
		if got := plainText(fmt.Errorf("read: %w", cause)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
