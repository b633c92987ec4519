package recording

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"iter"
	"net/http"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file streams frames from a live cluster. A frame has what the leader saw and decided in one step. A full frame
// lists all objects, and the others only the changes.

// Opener sends a GET request to the daemon and returns the body of a successful response.
type Opener func(ctx context.Context, path string, header http.Header) (io.ReadCloser, error)

const (
	reconnectPause = 500 * time.Millisecond
	maxSilence     = 3 * time.Second
)

var (
	errStreamEnded = errors.New("the connection to the leader was closed")
	errSilent      = errors.New("the manager or the leader is not responding")
)

// Follow yields the frames of a live cluster until ctx ends. It yields an error whenever the stream breaks or cannot be
// opened. If the caller goes on, Follow connects again, and the next frame is full.
//
// It also yields an error if the leader is silent for three seconds. That connection stays, so that no decision of a
// slow leader is lost, and a frame without changes says when the leader is back.
//
// The first error after a frame comes with a frame that marks the gap: it has no changes and no leader.
func Follow(ctx context.Context, open Opener) iter.Seq2[simulate.Frame, error] {
	return follow(ctx, open, api.Record.Path())
}

// FollowReplayable is Follow for frames that a [Replay] can check. It costs the leader as much as the start of a term.
func FollowReplayable(ctx context.Context, open Opener) iter.Seq2[simulate.Frame, error] {
	return follow(ctx, open, api.Record.Path()+"?replayable=true")
}

func follow(ctx context.Context, open Opener, path string) iter.Seq2[simulate.Frame, error] {
	return func(yield func(simulate.Frame, error) bool) {
		key := rand.Text()
		f := follower{yield: yield}
		for {
			err := f.stream(ctx, open, path, key)
			if ctx.Err() != nil || !f.lose(err) || !retry.Sleep(ctx, reconnectPause) {
				return
			}
		}
	}
}

// follower yields the frames and errors of consecutive connections. Its methods report whether the caller wants more.
type follower struct {
	yield func(simulate.Frame, error) bool
	// last is the leader's latest frame, and received when it came.
	last     simulate.Frame
	received time.Time
	// sent is the time of the last frame that was passed on.
	sent        time.Time
	lost, ended bool
}

func (f *follower) send(frame simulate.Frame, err error) bool {
	if !frame.Time.IsZero() { // frames that were held up are older than the one that marked their return
		if frame.Time.Before(f.sent) {
			frame.Time = f.sent
		}
		f.sent = frame.Time
	}
	f.lost = err != nil
	f.ended = f.ended || !f.yield(frame, err)
	return !f.ended
}

// unchanged returns a frame of the present, by the leader's clock, in which nothing happens.
func (f *follower) unchanged() simulate.Frame {
	return simulate.Frame{
		Time: f.last.Time.Add(time.Since(f.received)), Before: f.last.Snapshot, Snapshot: f.last.Snapshot,
		Managers: slices.Clone(f.last.Managers), Mask: f.last.Mask,
	}
}

func (f *follower) lose(err error) bool {
	var gap simulate.Frame
	if !f.lost && f.last.Snapshot != nil {
		gap = f.unchanged()
		for i := range gap.Managers {
			gap.Managers[i].Leader = false
		}
	}
	return f.send(gap, err)
}

// keepIndexes fills in unknown log indexes from the frame before. A new leader knows nothing about the log of a manager
// that it has not reached.
func keepIndexes(managers, before []simulate.Manager) {
	for i, m := range managers {
		for _, was := range before {
			if m.Index == 0 && m.NodeID == was.NodeID {
				managers[i].Index = was.Index
			}
		}
	}
}

// stream yields the frames of one connection, and returns why it has ended.
func (f *follower) stream(ctx context.Context, open Opener, path, key string) error {
	body, err := open(ctx, path, http.Header{HeaderKey: {key}, HeaderKeepAlive: {"true"}})
	if err != nil {
		return err
	}
	defer body.Close()
	buffered := bufio.NewReader(body)
	first, _ := buffered.Peek(1) // the next read has the error again
	keepsAlive := string(first) == "\n"
	watched := &watchedStream{Reader: buffered, Closer: body}
	for frame, err := range Read(watched) {
		if errors.Is(err, ErrCutOff) || errors.Is(err, errEmpty) {
			break
		} else if err != nil {
			return err
		}
		frame.Mask = masker(key).specs().ServiceSpec
		keepIndexes(frame.Managers, f.last.Managers)
		if f.last, f.received = frame, time.Now(); !f.send(frame, nil) {
			break
		}
		if keepsAlive {
			watched.follower = f
		}
	}
	return errStreamEnded
}

// watchedStream tells its follower, if it has one, when the leader falls silent and when it is back.
type watchedStream struct {
	io.Reader
	io.Closer
	follower *follower
}

func (s *watchedStream) Read(p []byte) (n int, err error) {
	if s.follower == nil {
		return s.Reader.Read(p)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		n, err = s.Reader.Read(p)
	}()
	select {
	case <-done:
		return n, err
	case <-time.After(maxSilence):
	}
	if !s.follower.lose(errSilent) {
		_ = s.Close() // ends the read
	}
	if <-done; err == nil && !s.follower.send(s.follower.unchanged(), nil) {
		return 0, io.EOF
	}
	return n, err
}
