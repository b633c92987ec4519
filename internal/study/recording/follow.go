package recording

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"iter"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/simulate"
)

// This file streams frames from a live cluster. A frame has what the leader saw and decided in one step. A full frame
// lists all objects, and the others only the changes.

// Opener sends a GET request to the daemon and returns the body of a successful response.
type Opener func(ctx context.Context, path string, header http.Header) (io.ReadCloser, error)

const reconnectPause = 500 * time.Millisecond

var (
	errStreamEnded = errors.New("the connection to the leader was closed")
	errOldDaemon   = errors.New("this manager or the leader cannot stream its decisions: upgrade miniswarm " +
		"on the managers")
)

// Follow yields the frames of a live cluster until ctx ends. It yields an error whenever the stream breaks or cannot be
// opened. If the caller goes on, Follow connects again, and the next frame is full.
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
		var managers []simulate.Manager
		for {
			err := stream(ctx, open, path, key, func(f simulate.Frame) bool {
				keepIndexes(f.Managers, managers)
				managers = f.Managers
				return yield(f, nil)
			})
			if err == nil || ctx.Err() != nil || !yield(simulate.Frame{}, err) {
				return
			}
			if !retry.Sleep(ctx, reconnectPause) {
				return
			}
		}
	}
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

// stream yields the frames of one connection. It returns nil only if the caller wants no more.
func stream(ctx context.Context, open Opener, path, key string, yield func(simulate.Frame) bool) error {
	body, err := open(ctx, path, http.Header{HeaderKey: {key}})
	if apierror.NoSuchRoute.Caused(err) {
		return errOldDaemon
	} else if err != nil {
		return err
	}
	defer body.Close()
	for f, err := range Read(body) {
		if errors.Is(err, ErrCutOff) || errors.Is(err, errEmpty) {
			break
		} else if err != nil {
			return err
		}
		if f.Mask = masker(key).specs().ServiceSpec; !yield(f) {
			return nil
		}
	}
	return errStreamEnded
}
