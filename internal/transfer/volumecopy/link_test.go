package volumecopy

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"
)

// A path with a bottleneck and an endless queue before it, as TCP leaves it to a sender without a window.
func TestTheWindowKeepsQueuesShort(t *testing.T) {
	for _, path := range []struct {
		bytesPerSecond float64
		trip           time.Duration
	}{
		{125e3, 20 * time.Millisecond}, {1.25e6, time.Millisecond},
		{12.5e6, 100 * time.Millisecond}, {125e6, time.Millisecond},
	} {
		var w window
		var acks []time.Time
		var longest time.Duration
		start := time.Unix(0, 0)
		now, free, sent := start, start, 0
		for now.Sub(start) < time.Minute {
			for n := w.nextFrameSize(); n > 0; n = w.nextFrameSize() {
				if free.Before(now) {
					free = now
				}
				free = free.Add(time.Duration(float64(n) / path.bytesPerSecond * float64(time.Second)))
				longest, sent = max(longest, free.Sub(now)), sent+n
				w.send(n, now)
				acks = append(acks, free.Add(path.trip))
			}
			now, acks = acks[0], acks[1:]
			w.acknowledge(now)
		}
		if used := float64(sent) / 60 / path.bytesPerSecond; used < 0.9 || longest > 300*time.Millisecond {
			t.Errorf("%+v: %.0f%% of the path is used, and a heartbeat waits for up to %s", path, 100*used, longest)
		}
	}
}

func TestABrokenLinkIsNoEndOfData(t *testing.T) {
	here, there := net.Pipe()
	sender, receiver := NewLink(t.Context(), here, here), NewLink(t.Context(), there, there)
	defer receiver.Close()
	go func() {
		defer sender.Close()
		_, _ = sender.Write(make([]byte, 1<<20))
	}()
	if n, err := io.Copy(io.Discard, receiver.Data()); n != 1<<20 || err == nil {
		t.Errorf("%d bytes: %v", n, err)
	}
}

type discardConn struct{ io.Reader }

func (discardConn) Write(p []byte) (int, error) { return len(p), nil }
func (discardConn) Close() error                { return nil }

func FuzzLink(f *testing.F) {
	f.Add([]byte("d\x00\x00\x00\x01xa\x00\x00\x00\x00m\x00\x00\x00\x02{}e\x00\x00\x00\x00"))
	f.Add([]byte("d\xff\xff\xff\xff"))
	f.Fuzz(func(_ *testing.T, input []byte) {
		conn := discardConn{bytes.NewReader(input)}
		l := NewLink(context.Background(), conn, conn)
		defer l.Close()
		_, _ = l.Await(io.Discard, nil)
		_, _ = io.Copy(io.Discard, l.Data())
	})
}
