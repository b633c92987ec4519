package dispatcher

import (
	"fmt"
	"io"
	"testing"
	"testing/synctest"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

func TestTaskLogsNeedASession(t *testing.T) {
	inWorld(t, func(w *world) {
		if err := w.d.TaskLogs(w.t.Context(), "n2", protocol.LogRequest{}, nil); err == nil {
			t.Error("logs of a node without session gave no error")
		}
	})
}

func TestTaskLogsEndWithTheirSession(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		done := make(chan error, 1)
		go func() {
			ignore := func(protocol.LogMessage) error { return nil }
			done <- w.d.TaskLogs(w.t.Context(), "n1", protocol.LogRequest{TaskID: "t1", Follow: true}, ignore)
		}()
		synctest.Wait()
		b := w.connect("n1") // the daemon restarted, and the old connection has not broken yet
		if err := <-done; err == nil {
			t.Error("the log of a replaced session ended without an error")
		}
		a.close()
		b.close()
	})
}

func TestDamagedLogIsNotALostConnection(t *testing.T) {
	s := &session{nodeID: "n1"}
	for want, cause := range map[string]error{
		"node n1: damaged log data":         tasklog.SourceError("damaged log data"),
		"node n1 disconnected unexpectedly": io.ErrUnexpectedEOF,
	} {
		if got := s.logError(t.Context(), fmt.Errorf("%w: %w", tasklog.ErrInterrupted, cause)); got.Error() != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
