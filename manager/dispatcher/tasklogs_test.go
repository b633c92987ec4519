package dispatcher

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

func TestTaskLogsAreReadFromTheNode(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.connect("n1")
		defer a.close()
		got, done := "", make(chan error, 1)
		go func() {
			add := func(m protocol.LogMessage) error { got += string(m.Data); return nil }
			done <- w.d.TaskLogs(w.t.Context(), "n1", protocol.LogRequest{TaskID: "t1"}, add)
		}()
		synctest.Wait()
		w.d.mu.Lock()
		id := ""
		for k := range w.d.logs {
			id = k
		}
		w.d.mu.Unlock()
		a.send(protocol.FromAgent{LogChunk: &protocol.LogMessage{ID: id, Data: []byte("hello ")}})
		a.send(protocol.FromAgent{LogChunk: &protocol.LogMessage{ID: id, Data: []byte("world")}})
		a.send(protocol.FromAgent{LogEnd: &protocol.LogEnd{ID: id}})
		if err := <-done; err != nil || got != "hello world" {
			t.Errorf("got %q, %v", got, err)
		}
		if err := w.d.TaskLogs(w.t.Context(), "n2", protocol.LogRequest{}, nil); err == nil {
			t.Error("logs of a node without session gave no error")
		}
		go func() {
			unused := func(protocol.LogMessage) error { return errors.New("no lines expected") }
			done <- w.d.TaskLogs(w.t.Context(), "n1", protocol.LogRequest{TaskID: "t1", Follow: true}, unused)
		}()
		synctest.Wait()
		a.close()
		if err := <-done; err == nil {
			t.Error("the log of a node that went away ended without an error")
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
