package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/tasklog"
)

// engineLog returns a program's output as an engine sends it.
func engineLog(output string, entrySize int, tty, details bool) io.Reader {
	var log bytes.Buffer
	w := io.Writer(&log)
	if !tty {
		w = stdcopy.NewStdWriter(w, stdcopy.Stdout)
	}
	for i, line := range slices.Collect(strings.Lines(output)) {
		prefix := fmt.Sprintf("2026-01-02T03:04:05.%09dZ ", i)
		if details {
			prefix += "app=web "
		}
		for entry := range slices.Chunk([]byte(line), entrySize) {
			fmt.Fprintf(w, "%s%s", prefix, entry)
		}
	}
	return &log
}

func FuzzLogLinesAreWhole(f *testing.F) {
	for variant := range 4 {
		f.Add("short\n\n"+strings.Repeat("long line ", 20)+"\n2020-01-01T00:00:00Z own time\r\n1234567\nno end",
			variant&1 != 0, variant&2 != 0)
	}
	f.Fuzz(func(t *testing.T, output string, tty, details bool) {
		var got []string
		_, err := readLines(engineLog(output, 7, tty, details), tty, details, func(m protocol.LogMessage) error {
			if m.Timestamp.Nanosecond() != len(got) || (m.Details == "app=web") != details {
				t.Errorf("line %d is %+v", len(got), m)
			}
			got = append(got, string(m.Data))
			return nil
		})
		if err != nil || !slices.Equal(got, slices.Collect(strings.Lines(output))) {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestEndlessLogLineIsSentInPieces(t *testing.T) {
	var sizes []int
	_, err := readLines(engineLog(strings.Repeat("a", tasklog.MaxLine+5), 16<<10, false, false), false, false,
		func(m protocol.LogMessage) error { sizes = append(sizes, len(m.Data)); return nil })
	if err != nil || !slices.Equal(sizes, []int{tasklog.MaxLine, 5}) {
		t.Errorf("pieces %v, %v", sizes, err)
	}
}

// A reader pauses for an hour. Its log waits on the node, and the other logs on the same stream go on.
func TestSlowLogReaderHoldsUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lines = 4000
		var sent, dials atomic.Int64
		source := func(_ context.Context, req protocol.LogRequest, each func(protocol.LogMessage) error) error {
			if req.TaskID != "flood" {
				return errors.New("no such task")
			}
			for range lines {
				if err := each(protocol.LogMessage{Data: make([]byte, 1000)}); err != nil {
					return err
				}
				sent.Add(1)
			}
			return nil
		}
		var all sync.WaitGroup
		defer all.Wait() // the stream ends with its last reader
		dial := func(context.Context) (net.Conn, error) {
			dials.Add(1)
			agent, leader := net.Pipe()
			all.Go(func() { serveConn(t.Context(), agent, tasklog.Source(source), slog.New(slog.DiscardHandler)) })
			return leader, nil
		}
		var client tasklog.Client
		read := func(pause time.Duration) {
			got := 0
			err := client.Read(t.Context(), dial, protocol.LogRequest{TaskID: "flood"}, func(protocol.LogMessage) error {
				if got++; got == 1 {
					time.Sleep(pause)
				}
				return nil
			})
			if err != nil || got != lines {
				t.Errorf("%d lines after a pause of %s: %v", got, pause, err)
			}
		}
		all.Go(func() { read(time.Hour) })
		time.Sleep(time.Minute)
		if n := sent.Load(); n > lines/8 {
			t.Errorf("%d lines are buffered", n)
		}
		began := time.Now()
		read(0)
		err := client.Read(t.Context(), dial, protocol.LogRequest{}, nil)
		if err != tasklog.SourceError("no such task") || time.Since(began) > time.Second || dials.Load() != 1 {
			t.Errorf("%v after %s, on %d streams", err, time.Since(began), dials.Load())
		}
	})
}
