package volumehost

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

func TestSynchronizedExportHasItsLastAttempt(t *testing.T) {
	w := newWorld(t)
	w.a.run("db.1")
	var archive bytes.Buffer
	var stages []volumecopy.Stage
	e, retried := exportOfDB, false
	e.WaitAt = func(b volumecopy.Barrier) (bool, error) {
		stages = append(stages, b.Stage)
		if w.a.paused("db.1") != (b.Stage == volumecopy.StagePaused) || archive.Len() > 0 || b.TooBusy {
			t.Errorf("at %+v: paused is %t, and %d bytes were sent", b, w.a.paused("db.1"), archive.Len())
		}
		switch {
		case b.Stage == volumecopy.StageReady && retried:
			w.a.set("db", second)
		case b.Stage == volumecopy.StageCaptured:
			w.a.set("db", files{"table": "too late"})
			retried = !retried
			return retried, nil
		}
		return false, nil
	}
	must(t, errOf(w.Export(t.Context(), "a", e, &archive, nil)))
	if !slices.Equal(stages, []volumecopy.Stage{1, 2, 3, 4, 1, 2, 3, 4}) {
		t.Errorf("the stages were %v", stages)
	}
	must(t, w.importOnB(&archive, volumecopy.Import{}))
	w.expect(w.b.dir("db"), second)
}

func TestPauseExpiresAtTheBarrier(t *testing.T) {
	w := newWorld(t)
	w.a.run("db.1")
	var last volumecopy.Barrier
	e := exportOfDB
	e.MaxPause = 50 * time.Millisecond
	e.WaitAt = func(b volumecopy.Barrier) (bool, error) {
		last = b
		wait.For(t, "the writer runs", func() bool { return !w.a.paused("db.1") })
		return false, nil
	}
	w.refused(errOf(w.Export(t.Context(), "a", e, io.Discard, nil)), volumecopy.TooBusy)
	if last != (volumecopy.Barrier{Stage: volumecopy.StageCaptured, TooBusy: true}) {
		t.Errorf("the node has asked for no retry: %+v", last)
	}
}

func TestInterruptionAtTheBarrierEndsThePause(t *testing.T) {
	w := newWorld(t)
	w.a.run("db.1")
	e, interrupted := exportOfDB, errors.New("interrupted")
	e.MaxPause = time.Hour
	e.WaitAt = func(b volumecopy.Barrier) (bool, error) {
		if b.Stage == volumecopy.StagePaused {
			return false, interrupted
		}
		return false, nil
	}
	if _, err := w.Export(t.Context(), "a", e, io.Discard, nil); !errors.Is(err, interrupted) {
		t.Fatal(err)
	}
	wait.For(t, "the writer runs", func() bool { return !w.a.paused("db.1") })
}

func TestUnusedVolumeIsWatchedAtTheBarrier(t *testing.T) {
	w := newWorld(t)
	e := exportOfDB
	e.WaitAt = func(volumecopy.Barrier) (bool, error) { return false, nil }
	must(t, errOf(w.Export(t.Context(), "a", e, io.Discard, nil)))
	e.WaitAt = func(volumecopy.Barrier) (bool, error) {
		w.a.run("db.1")
		return false, nil
	}
	w.refused(errOf(w.Export(t.Context(), "a", e, io.Discard, nil)), volumecopy.InUse)
}
