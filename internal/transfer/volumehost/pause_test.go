package volumehost

import (
	"context"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

func TestACopyHasTheMomentOfOnePause(t *testing.T) {
	w := newWorld(t)
	db, reader, held := w.a.run("db.1"), w.a.run("reader"), w.a.run("held")
	var wal *fakeContainer
	w.a.with(func() {
		w.a.create("wal", nil)
		wal = w.a.start("wal.1", "wal")
		reader.mount.RW, held.state.Paused = false, true
		w.a.onPause = func(id string) { w.a.set(strings.TrimSuffix(id, ".1"), second) } // the last writes
	})
	walToB := aToB("c")
	walToB.Volume = "wal"
	results, err := w.CopyTogether(t.Context(), []volumecopy.Transfer{aToB("c"), walToB}, nil)
	must(t, err)
	w.expect(w.b.place.dir(standby), second)
	w.expect(filepath.Join(w.b.root, homeName, "wal", string(standby)), second)
	if results[0].Paused == 0 || !results[0].Taken.Equal(results[1].Taken) {
		t.Errorf("%+v", results)
	}
	w.a.with(func() {
		if db.pauses != 1 || wal.pauses != 1 || reader.pauses != 0 || db.state.Paused || wal.state.Paused ||
			!held.state.Paused {
			t.Errorf("the writers: %+v, %+v; the reader: %+v; paused by a user: %+v", db, wal, reader, held)
		}
	})
}

func TestWhatSpoilsAPause(t *testing.T) {
	for name, spoil := range map[string]func(e *fakeEngine){
		"a start": func(e *fakeEngine) { e.start("second", "db") },
		"a stop":  func(e *fakeEngine) { e.containers["db.1"].stop() },
		"resumed": func(e *fakeEngine) { e.containers["db.1"].state.Paused = false },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.a.run("db.1")
			w.a.with(func() { w.a.onPause = func(string) { w.a.onPause = nil; spoil(w.a.fakeEngine) } })
			pauses := 0
			must(t, errOf(w.Copy(t.Context(), aToB("c"), func(p volumecopy.Progress) {
				if p.Paused {
					pauses++
				}
			})))
			if pauses != 2 || w.a.paused("db.1") {
				t.Errorf("%d pauses; still paused: %v", pauses, w.a.paused("db.1"))
			}
		})
	}
}

func TestAVolumeThatIsTooBusy(t *testing.T) {
	w := newWorld(t)
	db, transfer := w.a.run("db.1"), aToB("c")
	transfer.MaxPause = time.Nanosecond
	w.refused(errOf(w.Copy(t.Context(), transfer, nil)), volumecopy.TooBusy)
	if w.a.paused("db.1") || db.pauses != 3 || w.info("b").Copy != nil {
		t.Errorf("%+v", db)
	}
}

func TestExpiredPauseError(t *testing.T) {
	for _, c := range []struct {
		scan, pass time.Duration
		code       volumecopy.Code
		needed     string
	}{
		{time.Second, time.Second, volumecopy.TooBusy, "21s"},
		{time.Second, time.Minute, volumecopy.TooBusy, "2m1s"},
		{15 * time.Second, 15 * time.Second, volumecopy.TooBusy, "31s"},
		{16 * time.Second, 20 * time.Second, volumecopy.Failed, "41s"},
	} {
		err := expiredPauseError(10*time.Second, c.scan, c.pass)
		if volumecopy.CodeOf(err) != c.code || !strings.Contains(err.Error(), "--max-pause "+c.needed) {
			t.Errorf("%v: got %s: %v", c, volumecopy.CodeOf(err), err)
		}
	}
}

func TestAScanThatExceedsThePauseIsNotRetried(t *testing.T) {
	w, e := newWorld(t), exportOfDB
	for _, waitAt := range []func(volumecopy.Barrier) (bool, error){
		nil, func(volumecopy.Barrier) (bool, error) { return false, nil },
	} {
		db := w.a.run("db.1")
		e.MaxPause, e.WaitAt = time.Nanosecond, waitAt
		_, err := w.Export(t.Context(), "a", e, io.Discard, nil)
		w.refused(err, volumecopy.Failed)
		if w.a.paused("db.1") || db.pauses != 1 || !strings.Contains(err.Error(), "use --max-pause ") {
			t.Errorf("%v: %+v", err, db)
		}
		w.a.with(func() { db.stop() }) // then it needs no pause
		must(t, errOf(w.Export(t.Context(), "a", e, io.Discard, nil)))
	}
}

func TestAnOverduePauseEndsBeforeTheRead(t *testing.T) {
	w := newWorld(t)
	w.a.run("db.1")
	h := New(openEngine(t, w.a.address), t.TempDir(), slog.New(slog.DiscardHandler))
	read := func(watch *writeWatch) error { return watch.ctx.Err() }
	w.refused(errOf(h.whilePaused(t.Context(), []volume{{name: "db"}}, time.Nanosecond, read)), volumecopy.TooBusy)
}

func TestAPauseEndsWhileTheDiskHangs(t *testing.T) {
	w := newWorld(t)
	w.a.run("db.1")
	h := New(openEngine(t, w.a.address), t.TempDir(), slog.New(slog.DiscardHandler))
	_, err := h.whilePaused(t.Context(), []volume{{name: "db"}}, 50*time.Millisecond,
		func(watch *writeWatch) error {
			wait.For(t, "the container is resumed", func() bool { return !w.a.paused("db.1") })
			wait.For(t, "other volumes may pause", func() bool { return len(h.pauser.turn) == 0 })
			return watch.confirm(treecopy.Stats{})
		})
	w.refused(err, volumecopy.TooBusy)
}

func TestAPauseEndsWithTheLeader(t *testing.T) {
	w := newWorld(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w.a.run("db.1")
	w.a.with(func() { w.a.onPause = func(string) { cancel() } })
	if _, err := w.Copy(ctx, aToB("c"), nil); err == nil {
		t.Fatal("the copy has succeeded")
	}
	wait.For(t, "the container is resumed", func() bool { return !w.a.paused("db.1") })
}

func TestAPauseWaitsForTheFirstHealthCheck(t *testing.T) {
	w := newWorld(t)
	db := w.a.run("db.1")
	w.a.with(func() { db.state.Health = &container.Health{Status: container.Starting} })
	must(t, errOf(w.Copy(t.Context(), aToB("c"), func(p volumecopy.Progress) {
		if p.Paused {
			time.AfterFunc(2*startPoll, func() { w.a.with(func() { db.state.Health.Status = container.Healthy }) })
		}
	})))
	w.a.with(func() {
		if db.pauses != 1 || db.state.Health.Status != container.Healthy {
			t.Errorf("%+v", db)
		}
	})
}

func TestTheWatchdogResumes(t *testing.T) {
	if address := os.Getenv("VOLUMEHOST_ENGINE"); address != "" { // this process is the daemon
		limit, _ := time.ParseDuration(os.Getenv("VOLUMEHOST_LIMIT"))
		h := New(openEngine(t, address), os.Getenv("VOLUMEHOST_DIR"), slog.New(slog.DiscardHandler))
		hang := func(*writeWatch) error {
			time.Sleep(time.Minute)
			return nil
		}
		t.Fatal(h.whilePaused(t.Context(), []volume{{name: "db"}}, limit, hang))
	}
	for signal, limit := range map[syscall.Signal]string{syscall.SIGKILL: "1h", syscall.SIGSTOP: "10ms"} {
		t.Run(signal.String(), func(t *testing.T) {
			w := newWorld(t)
			db, held := w.a.run("db.1"), w.a.run("held")
			daemon := exec.Command(os.Args[0], "-test.run=^TestTheWatchdogResumes$")
			daemon.Env = append(os.Environ(), "VOLUMEHOST_ENGINE="+w.a.address, "VOLUMEHOST_DIR="+w.a.stateDir,
				"VOLUMEHOST_LIMIT="+limit)
			w.a.with(func() {
				held.state.Paused = true
				w.a.onPause = func(string) {
					_ = daemon.Process.Signal(signal)
					// One thread takes the signal, and the others go on until it has done so.
					const options = unix.WSTOPPED | unix.WEXITED | unix.WNOWAIT
					for unix.Waitid(unix.P_PID, daemon.Process.Pid, new(unix.Siginfo), options, nil) == unix.EINTR {
					}
				}
				must(t, daemon.Start())
			})
			defer func() {
				_, _ = daemon.Process.Kill(), daemon.Wait()
				wait.For(t, "the watchdog has ended its work", func() bool {
					notes, _ := os.ReadDir(w.a.stateDir)
					return len(notes) == 0
				})
			}()
			wait.For(t, "the container was paused and is resumed", func() (done bool) {
				w.a.with(func() { done = db.pauses == 1 && !db.state.Paused })
				notes, _ := os.ReadDir(w.a.stateDir)
				return done && (len(notes) == 0) == (signal == syscall.SIGKILL)
			})
			if !w.a.paused("held") {
				t.Error("a user's pause has ended")
			}
		})
	}
}

func TestTheNextDaemonResumes(t *testing.T) {
	w := newWorld(t)
	db, again := w.a.run("db.1"), w.a.run("again")
	w.a.with(func() { db.state.Paused, again.state.Paused = true, true })
	note := filepath.Join(w.a.stateDir, "paused-1.json")
	must(t, writePauseFile(note,
		[]pausedContainer{{"db.1", db.state.StartedAt}, {"again", "an earlier run"}, {"gone", ""}}))
	w.a.restart()
	wait.For(t, "the note is gone", func() bool { return errOf(os.Stat(note)) != nil })
	if w.a.paused("db.1") || !w.a.paused("again") {
		t.Errorf("%+v, %+v", db, again)
	}
}
