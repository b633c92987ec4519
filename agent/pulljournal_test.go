package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"testing"

	cerrdefs "github.com/containerd/errdefs"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// pullingEngine has the image "old", and notes what is removed.
type pullingEngine struct {
	engineclient.Engine
	engineclient.ImageStore
	pulling   func()
	removeErr error
	removed   []string
}

func (e *pullingEngine) journal(dir string) *pullJournal {
	return newPullJournal(Config{
		Engine: e, ImageStore: e, StateDir: dir, Logger: slog.New(slog.DiscardHandler),
		DiscardPartialPulls: func(ctx context.Context) error { return e.RemoveName(ctx, "layers") },
	})
}

func (e *pullingEngine) Image(_ context.Context, ref string) (string, error) {
	if ref != "old" {
		return "", cerrdefs.ErrNotFound
	}
	return "id", nil
}

func (e *pullingEngine) Pull(context.Context, string, string, func()) error {
	e.pulling()
	return nil
}

func (e *pullingEngine) RemoveName(_ context.Context, name string) error {
	if e.removeErr == nil {
		e.removed = append(e.removed, name)
	}
	return e.removeErr
}

func (e *pullingEngine) Directories(context.Context) ([]string, error) { return nil, nil }

// crashDuringPull returns the state directory as it was during a pull, and as it is afterward.
func crashDuringPull(t *testing.T, ref string) (during, after string) {
	during, after = t.TempDir(), t.TempDir()
	e := &pullingEngine{pulling: func() {
		if err := os.CopyFS(during, os.DirFS(after)); err != nil {
			t.Fatal(err)
		}
	}}
	if err := e.journal(after).Pull(t.Context(), ref, "", nil); err != nil {
		t.Fatal(err)
	}
	return during, after
}

func TestOnlyTheInterruptedPullOfANewImageIsRemoved(t *testing.T) {
	duringNew, afterNew := crashDuringPull(t, "new")
	duringOld, _ := crashDuringPull(t, "old")
	for dir, want := range map[string][]string{duringNew: {"new", "layers"}, afterNew: nil, duringOld: nil} {
		e := &pullingEngine{}
		for range 2 { // the daemon after the next has nothing left to do
			if _, err := e.journal(dir).Image(t.Context(), "old"); err != nil || !slices.Equal(e.removed, want) {
				t.Errorf("removed %q, want %q: %v", e.removed, want, err)
			}
		}
	}
}

func TestOnlyAMissingEngineDelaysTasks(t *testing.T) {
	for cause, want := range map[error]error{engineclient.ErrUnavailable: engineclient.ErrUnavailable,
		errors.New("damaged"): nil} {
		dir, _ := crashDuringPull(t, "new")
		e := &pullingEngine{removeErr: cause}
		j := e.journal(dir)
		if _, err := j.Image(t.Context(), "old"); !errors.Is(err, want) {
			t.Errorf("after %v: got %v, want %v", cause, err, want)
		}
		e.removeErr = nil
		_, err := j.Image(t.Context(), "old")
		if repeated := len(e.removed) > 0; err != nil || repeated != (want != nil) {
			t.Errorf("after %v: removed %q: %v", cause, e.removed, err)
		}
	}
}
