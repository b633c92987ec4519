package agent

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// This file keeps a power failure from damaging the images that a node pulls.
//
// Docker Engine records a layer before its files are on disk. After a power failure, it trusts that record: the image
// has empty files, or every later pull of the layer fails. So the node notes the pull of a new image beforehand, and
// syncs the engine's disks afterward. Its next daemon removes what the pulls that are still noted have left.

const (
	pullJournalFile = "pulls.json"
	pullUndoPause   = time.Second
	// pullInfoLimit limits the call after a pull, which goes on when its task has ended.
	pullInfoLimit = 30 * time.Second
)

// pullJournal is an engine whose new images are either on disk or absent after a crash. It is safe for concurrent use.
type pullJournal struct {
	engineclient.Engine
	cfg  Config
	path string

	undoing     sync.Mutex
	interrupted []string // the pulls of the previous daemon; guarded by undoing

	mu      sync.Mutex
	running []string // guarded by mu, as is the file
}

// newPullJournal returns a journal that knows the pulls that the previous daemon has not finished.
// It returns nil if the engine cannot undo a pull.
func newPullJournal(cfg Config) *pullJournal {
	if cfg.ImageStore == nil || cfg.DiscardPartialPulls == nil {
		return nil
	}
	j := &pullJournal{Engine: cfg.Engine, cfg: cfg, path: filepath.Join(cfg.StateDir, pullJournalFile)}
	err := safefile.ReadJSON(j.path, &j.interrupted)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Logger.Warn("cannot read list of interrupted pulls", "err", err)
	}
	return j
}

// Run removes the interrupted pulls as soon as the engine responds, before a person can supply an image of such a name.
// It returns when that is done or ctx has ended.
func (j *pullJournal) Run(ctx context.Context) {
	for j.undo(ctx) != nil && retry.Sleep(ctx, pullUndoPause) {
	}
}

// Image implements engineclient.Engine.
func (j *pullJournal) Image(ctx context.Context, ref string) (string, error) {
	if err := j.undo(ctx); err != nil {
		return "", err
	}
	return j.Engine.Image(ctx, ref)
}

// Pull implements engineclient.Engine. It does not note the update of a tag that the engine has, because removing that
// tag would leave no image for a restart without the registry.
func (j *pullJournal) Pull(ctx context.Context, ref, auth string, responded func()) error {
	if err := j.undo(ctx); err != nil {
		return err
	}
	if _, err := j.Engine.Image(ctx, ref); !cerrdefs.IsNotFound(err) {
		return j.Engine.Pull(ctx, ref, auth, responded)
	}
	j.update(func() { j.running = append(j.running, ref) })
	defer j.update(func() {
		i := slices.Index(j.running, ref)
		j.running = slices.Delete(j.running, i, i+1)
	})
	if err := j.Engine.Pull(ctx, ref, auth, responded); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pullInfoLimit)
	defer cancel()
	dirs, err := j.cfg.ImageStore.Directories(ctx)
	for _, dir := range dirs {
		err = errors.Join(err, syncFileSystem(dir))
	}
	if err != nil { // a daemon in a container may not see the engine's directories
		j.cfg.Logger.Debug("cannot sync pulled image", "image", ref, "err", err)
	}
	return nil
}

// undo removes what the previous daemon's pulls have left, once. It fails only if it must be repeated. The engine keeps
// an image that has a container, and has synced it when it created that.
func (j *pullJournal) undo(ctx context.Context) (err error) {
	j.undoing.Lock()
	defer j.undoing.Unlock()
	if len(j.interrupted) == 0 {
		return nil
	}
	for _, ref := range j.interrupted {
		if removeErr := j.cfg.ImageStore.RemoveName(ctx, ref); !cerrdefs.IsConflict(removeErr) {
			err = errors.Join(err, removeErr)
		}
	}
	switch err = errors.Join(err, j.cfg.DiscardPartialPulls(ctx)); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, engineclient.ErrUnavailable):
		return err
	case err != nil:
		j.cfg.Logger.Warn("cannot remove interrupted pulls", "images", j.interrupted, "err", err,
			"todo", "if tasks cannot use these images, run 'docker image prune --all'")
	default:
		j.cfg.Logger.Info("removed interrupted pulls", "images", j.interrupted)
	}
	j.update(func() { j.interrupted = nil })
	return nil
}

// update saves the running pulls after a change. A full disk must not prevent a pull, so it only logs an error.
func (j *pullJournal) update(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change()
	if err := j.save(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.cfg.Logger.Warn("cannot save list of running pulls", "err", err, "todo", "check that the disk has room")
	}
}

func (j *pullJournal) save() error {
	if len(j.running) == 0 {
		return errors.Join(os.Remove(j.path), safefile.SyncDir(j.cfg.StateDir))
	}
	return safefile.WriteJSON(j.path, j.running)
}

func syncFileSystem(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd())))
}
