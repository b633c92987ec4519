package volumehost

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// This file pauses the containers that write to a volume, so that a copy or export can read a consistent state. Their
// ids are first saved in a pause file, so that they are unpaused even if the daemon dies.

const (
	pauseFilePattern = "paused-*.json"
	// startWait is how long a pause waits for the first health check of a writer.
	startWait = 30 * time.Second
	startPoll = 200 * time.Millisecond
	// resumeLimit is how long the daemon tries to resume. The watchdog goes on after that.
	resumeLimit = 10 * time.Second
)

// whilePaused runs read while all containers that write the volumes are paused, for at most limit. It returns the
// length of the pause, and refuses with TooBusy if what was read is not of one moment. read ends with the watch's
// context, and calls its confirm.
func (h *Host) whilePaused(
	ctx context.Context, volumes []volume, limit time.Duration, read func(*writeWatch) error,
) (paused time.Duration, err error) {
	limit = cmp.Or(limit, volumecopy.DefaultMaxPause)
	if err := h.awaitStarted(ctx, volumes); err != nil {
		return 0, err
	}
	// Two volumes may share a writer, and the second pause would take the first for a user's.
	endTurn := sync.OnceFunc(func() { <-h.pauser.turn })
	select {
	case h.pauser.turn <- struct{}{}:
		defer endTurn()
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	watch, err := h.watchWrites(ctx, volumecopy.TooBusy, volumes...)
	if err != nil {
		return 0, err
	}
	defer watch.stop()
	users, err := h.users(ctx, volumes...)
	if err != nil {
		return 0, err
	}
	var writers []pausedContainer
	for _, u := range users {
		if !u.Writes || !u.active() {
			continue
		}
		if watch.paused = append(watch.paused, u.ID); u.starting() {
			return 0, volumecopy.Refuse(volumecopy.TooBusy, "container %s has not passed its first health check, and "+
				"a pause would end its start period; try again when it is healthy", u.Name)
		}
		if !u.Paused {
			writers = append(writers, pausedContainer{u.ID, u.state.StartedAt})
		}
	}
	work := func() error {
		if err := read(watch); err != nil {
			return cmp.Or(context.Cause(watch.ctx), err)
		}
		return nil
	}
	if len(writers) == 0 {
		return 0, work()
	}
	return h.pauser.during(writers, limit, work, func(resume func()) {
		watch.cancel(volumecopy.Refuse(volumecopy.TooBusy, "volume %s cannot be read in a pause of %s; try again when "+
			"it is less busy, allow a longer pause with --max-pause, or stop its services", volumes[0].name, limit))
		resume()
		endTurn() // read may wait for a client that has stalled
	})
}

// starting reports whether the container is in the start period of its health check. The engine counts every failed
// check after a pause.
func (u user) starting() bool {
	return u.Writes && u.active() && u.state.Health != nil && u.state.Health.Status == container.Starting
}

func (h *Host) awaitStarted(ctx context.Context, volumes []volume) error {
	for began := time.Now(); time.Since(began) < startWait; {
		users, err := h.users(ctx, volumes...)
		if err != nil || !slices.ContainsFunc(users, user.starting) {
			return err
		}
		if !retry.Sleep(ctx, startPoll) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// pausedContainer is one run of a container that this daemon has paused. A pause file lists such runs.
type pausedContainer struct{ ID, StartedAt string }

// pauser pauses containers. It first lists them in a pause file, so that they are resumed in any case: by the
// pauser, by its watchdog process if the daemon dies or hangs, or by the next daemon if both die.
type pauser struct {
	engine engineclient.CopyEngine
	dirs   []string // for pause files; the second is for when the state directory's disk is full
	log    *slog.Logger
	turn   chan struct{}
	// leftover are the pause files of earlier daemons.
	leftover []string
}

func newPauser(engine engineclient.CopyEngine, dir string, log *slog.Logger) *pauser {
	p := &pauser{engine: engine, log: log, turn: make(chan struct{}, 1)}
	// Several daemons may share a machine.
	p.dirs = []string{dir, filepath.Join(memoryDir, fmt.Sprintf("miniswarm-%08x", crc32.ChecksumIEEE([]byte(dir))))}
	for _, dir := range p.dirs {
		names, _ := fs.Glob(os.DirFS(dir), pauseFilePattern) // the pattern is valid
		for _, name := range names {
			p.leftover = append(p.leftover, filepath.Join(dir, name))
		}
	}
	return p
}

// newPauseFile writes a pause file, and returns its path.
func (p *pauser) newPauseFile(containers []pausedContainer) (path string, err error) {
	for _, dir := range p.dirs {
		path = filepath.Join(dir, fmt.Sprintf("paused-%d.json", time.Now().UnixNano()))
		if err = cmp.Or(os.MkdirAll(dir, 0o700), writePauseFile(path, containers)); !isFull(err) {
			break
		}
		_ = os.Remove(path + ".new")
	}
	return path, err
}

// during runs work while the containers are paused. When limit is reached, it calls expired, which must resume them,
// even if work hangs.
func (p *pauser) during(
	containers []pausedContainer, limit time.Duration, work func() error, expired func(resume func()),
) (time.Duration, error) {
	pauseFile, err := p.newPauseFile(containers)
	if err != nil {
		return 0, err
	}
	dog, err := startWatchdog(p.engine.Address(), pauseFile, limit)
	if err != nil {
		_ = os.Remove(pauseFile) // or the next daemon would resume what a user pauses
		return 0, volumecopy.Refuse(volumecopy.Failed, "cannot start the process that resumes paused containers if "+
			"the daemon dies: %v", err)
	}
	defer dog.release()
	began := time.Now()
	resume := sync.OnceValues(func() (time.Duration, error) {
		ctx, cancel := context.WithTimeout(context.Background(), resumeLimit)
		defer cancel()
		err := resumeFromFile(ctx, p.engine, pauseFile, 0)
		return time.Since(began), err
	})
	if err = p.pause(pauseFile, containers); err == nil {
		err = runWithin(limit-time.Since(began), work, func() { expired(func() { _, _ = resume() }) })
	}
	paused, failed := resume()
	if failed != nil {
		p.log.Error("cannot resume paused containers yet", "err", failed,
			"todo", "if they stay paused, run 'docker unpause' on this node")
		return paused, fmt.Errorf("cannot resume the volume's containers yet: %w", failed)
	}
	p.log.Info("containers were paused for a copy", "containers", len(containers), "for", paused)
	return paused, err
}

// runWithin runs work, and calls expired if the time runs out. With no time left it calls expired first, because an
// overdue timer would race with work. work runs even then: other nodes may wait for it at a barrier.
func runWithin(left time.Duration, work func() error, expired func()) error {
	if left <= 0 {
		expired()
		return work()
	}
	timer := time.AfterFunc(left, expired)
	defer timer.Stop()
	return work()
}

func (p *pauser) pause(pauseFile string, containers []pausedContainer) error {
	// The engine would finish a canceled call, perhaps after the containers were resumed.
	ctx, cancel := context.WithTimeout(context.Background(), engineLimit)
	defer cancel()
	errs := make([]error, len(containers))
	var all sync.WaitGroup
	for i, c := range containers {
		all.Go(func() { errs[i] = p.engine.Pause(ctx, c.ID) })
	}
	all.Wait()
	failed := cmp.Or(errs...)
	if failed == nil {
		return nil
	}
	var ours []pausedContainer
	for i, c := range containers {
		if !cerrdefs.IsConflict(errs[i]) { // it has exited, or somebody else has paused it
			ours = append(ours, c)
		}
	}
	if !errors.Is(failed, engineclient.ErrUnavailable) {
		failed = volumecopy.Refuse(volumecopy.TooBusy, "cannot pause a container that writes the volume: %v", failed)
	}
	return errors.Join(failed, writePauseFile(pauseFile, ours))
}

// resumeLeftover resumes what earlier daemons have paused. It waits for the engine.
func (p *pauser) resumeLeftover(ctx context.Context) {
	for _, pauseFile := range p.leftover {
		if err := resumeFromFile(ctx, p.engine, pauseFile, 0); err != nil && ctx.Err() == nil {
			p.log.Error("cannot resume paused containers", "err", err, "todo", "run 'docker unpause' on this node")
		}
	}
}

// writePauseFile does not wait for the disk: no container stays paused through a crash of the machine.
func writePauseFile(path string, containers []pausedContainer) error {
	text, _ := json.Marshal(containers)
	return safefile.WriteUnsynced(path, text, 0o600)
}

// resumeFromFile resumes the containers of a pause file, and deletes it.
func resumeFromFile(ctx context.Context, engine engineclient.CopyEngine, file string, recheck time.Duration) error {
	if err := resumeAll(ctx, engine, file, recheck); err != nil {
		return err
	}
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// resumeAll resumes the containers of a pause file, if there is one. It tries until ctx ends. A container that is not
// paused is checked again after recheck, because a dead daemon's request to pause it may still be in the engine.
func resumeAll(ctx context.Context, engine engineclient.CopyEngine, file string, recheck time.Duration) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var containers []pausedContainer
	_ = json.Unmarshal(text, &containers) // only a crash of the machine damages it
	errs := make([]error, len(containers))
	var all sync.WaitGroup
	for i, c := range containers {
		all.Go(func() {
			var resumed bool
			if resumed, errs[i] = resume(ctx, engine, c); !resumed && recheck > 0 && retry.Sleep(ctx, recheck) {
				_, errs[i] = resume(ctx, engine, c)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

func resume(ctx context.Context, engine engineclient.CopyEngine, c pausedContainer) (resumed bool, err error) {
	for pauses := (retry.Pauses{Min: 20 * time.Millisecond, Max: 2 * time.Second}); ; {
		have, err := engine.Inspect(ctx, c.ID)
		if cerrdefs.IsNotFound(err) || err == nil && (!have.State.Paused || have.State.StartedAt != c.StartedAt) {
			return false, nil
		}
		if err == nil {
			if err = engine.Unpause(ctx, c.ID); err == nil {
				return true, nil
			}
		}
		if !retry.Sleep(ctx, pauses.Next()) {
			return false, err
		}
	}
}
