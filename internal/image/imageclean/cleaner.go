// Package imageclean does image cleanup: it frees disk space by removing unused images that the cluster has pulled into
// a node's Docker Engine.
//
// An image is removed only if no container uses it, and a manager has just said that it neither runs nor can be rolled
// back to. A stored image is then removed at once, because nothing else can use it. An image from a registry is removed
// only while the engine is low on disk space. An image that the engine had before, or that somebody has given a name,
// stays.
//
// choose.go decides, ledger.go remembers the pulls, and cleaner.go calls the engine.
package imageclean

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"

	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

const (
	ledgerName = "images.json"
	// delayAfterPull is the pause between a pull and the cleaning, which must not slow down the deployment.
	delayAfterPull = 10 * time.Second
	// diskPeriod is the interval between checks of free disk space, and cleanPeriod that between cleanups while there
	// is enough.
	diskPeriod, cleanPeriod = time.Minute, 10 * time.Minute
	roundLimit              = 5 * time.Minute
	// recordLimit limits the call after a pull, which goes on when its task has ended.
	recordLimit = 30 * time.Second
)

// Config has the dependencies of a [Cleaner].
type Config struct {
	// Engine pulls and finds images by the names in specs.
	Engine engineclient.Engine
	Store  engineclient.ImageStore
	// Needed returns those of the images that run in the cluster or can be rolled back to.
	Needed   func(ctx context.Context, images []string) ([]string, error)
	StateDir string
	Logger   *slog.Logger
}

// Cleaner is an engine that remembers what it pulls. Run removes what is no longer needed of that.
type Cleaner struct {
	engineclient.Engine
	cfg    Config
	ledger *ledger
	pulled pacing.Signal
	space  func(dir string) (used, free uint64, err error)
}

// New returns a cleaner that knows the pulls of earlier runs.
func New(cfg Config) *Cleaner {
	return &Cleaner{Engine: cfg.Engine, cfg: cfg, pulled: pacing.NewSignal(), space: diskSpace,
		ledger: openLedger(filepath.Join(cfg.StateDir, ledgerName), cfg.Logger)}
}

// Image implements engineclient.Engine. The image stays until a task has had the time to create its container.
func (c *Cleaner) Image(ctx context.Context, ref string) (string, error) {
	id, err := c.ledger.want(ctx, func() (string, error) { return c.Engine.Image(ctx, ref) })
	c.ledger.touch(time.Now(), func(other string) bool { return other == id })
	return id, err
}

// Pull implements engineclient.Engine.
func (c *Cleaner) Pull(ctx context.Context, ref, auth string, responded func()) error {
	before, err := c.Engine.Image(ctx, ref)
	ours := cerrdefs.IsNotFound(err) || err == nil && c.ledger.has(ref, before)
	if err := c.Engine.Pull(ctx, ref, auth, responded); err != nil || !ours {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordLimit)
	defer cancel()
	if id, err := c.Engine.Image(ctx, ref); err == nil && id != before { // without a record the image stays
		c.ledger.add(record{Ref: ref, ID: id, Used: time.Now()})
		c.pulled.Send()
	}
	return nil
}

// Run cleans until ctx ends. It sleeps while the cluster has pulled nothing.
func (c *Cleaner) Run(ctx context.Context) error {
	var last time.Time
	for {
		var look <-chan time.Time
		if !c.ledger.empty() {
			look = time.After(diskPeriod)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-c.pulled:
			if !retry.Sleep(ctx, delayAfterPull) {
				return context.Cause(ctx)
			}
			last = time.Time{}
		case <-look:
		}
		round, cancel := context.WithTimeout(ctx, roundLimit)
		if isShort := c.diskIsLow(round); isShort() || time.Since(last) >= cleanPeriod {
			last = time.Now()
			if err := c.clean(round, isShort); err != nil && ctx.Err() == nil {
				c.cfg.Logger.Debug("cannot remove unneeded images", "err", err)
			}
		}
		cancel()
	}
}

// clean makes one round.
func (c *Cleaner) clean(ctx context.Context, isShort func() bool) error {
	records := c.ledger.read()
	images, err := c.cfg.Store.Images(ctx)
	if err != nil {
		return fmt.Errorf("list images: %w", err)
	}
	candidates, disowned := choose(records, images, time.Now())
	c.ledger.forget(disowned)
	inUse := map[string]bool{}
	for _, image := range images {
		inUse[image.ID] = image.InUse
	}
	c.ledger.touch(time.Now(), func(id string) bool { return inUse[id] })
	if !isShort() {
		candidates = slices.DeleteFunc(candidates, func(c candidate) bool { return c.onlyIfDiskLow })
	}
	if candidates, err = c.unneeded(ctx, candidates); err != nil {
		return err
	}
	var errs []error
	for _, image := range candidates {
		if !image.onlyIfDiskLow || isShort() {
			errs = append(errs, c.remove(ctx, image))
		}
	}
	return errors.Join(append(errs, c.removeUnneededNames(ctx, records))...)
}

// removeUnneededNames takes the names of removed services from a stored image that another service needs. Stacks that
// build the same files share an image, and each adds a name to it.
func (c *Cleaner) removeUnneededNames(ctx context.Context, records []record) error {
	name := func(r record) string { return engineclient.ImageName(r.Ref) } // the ref is needed whenever its digest is
	seen, names := map[string]bool{}, []string(nil)
	records = slices.DeleteFunc(records, func(r record) bool { return !r.isStored() })
	for _, r := range records {
		seen[r.ID], names = true, append(names, name(r))
	}
	if len(seen) == len(records) {
		return nil
	}
	needed, err := c.cfg.Needed(ctx, names)
	clear(seen)
	for _, r := range records {
		seen[r.ID] = seen[r.ID] || slices.Contains(needed, name(r))
	}
	for _, r := range records {
		if err == nil && seen[r.ID] && !slices.Contains(needed, name(r)) {
			untag := func() error { return c.cfg.Store.RemoveName(ctx, name(r)) }
			_, err = c.ledger.remove(r.ID, r.Ref, untag)
		}
	}
	return err
}

func (c *Cleaner) unneeded(ctx context.Context, candidates []candidate) ([]candidate, error) {
	var refs []string
	for _, image := range candidates {
		refs = append(refs, image.refs...)
	}
	if len(refs) == 0 {
		return nil, nil
	}
	needed, err := c.cfg.Needed(ctx, refs)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(candidates, func(image candidate) bool {
		return slices.ContainsFunc(image.refs, func(ref string) bool { return slices.Contains(needed, ref) })
	}), nil
}

func (c *Cleaner) remove(ctx context.Context, image candidate) error {
	removed, err := c.ledger.remove(image.id, "", func() error {
		for _, name := range image.remove {
			if err := c.cfg.Store.RemoveName(ctx, name); err != nil {
				return fmt.Errorf("remove image %s: %w", name, err)
			}
		}
		return nil
	})
	if removed && image.onlyIfDiskLow && len(image.remove) > 0 {
		c.cfg.Logger.Info("removed unneeded image", "image", image.remove[0], "reason", "the disk is short")
	} else if removed && len(image.remove) > 0 { // each deployment causes one
		c.cfg.Logger.Debug("removed unneeded image", "image", image.remove[0])
	}
	return err
}

// Leave removes stored images, for a node that leaves it. Those from registries stay for good. Run must have ended. An
// image that cannot be removed stays too, because it must not keep the node from leaving.
func (c *Cleaner) Leave(ctx context.Context) {
	if records := c.ledger.read(); slices.ContainsFunc(records, record.isStored) {
		images, err := c.cfg.Store.Images(ctx)
		candidates, _ := choose(records, images, time.Now())
		for _, image := range candidates {
			if !image.onlyIfDiskLow {
				err = errors.Join(err, c.remove(ctx, image))
			}
		}
		if err != nil {
			c.cfg.Logger.Warn("cannot remove the cluster's images", "err", err, "todo", "remove them with 'docker rmi'")
		}
	}
	if err := os.Remove(c.ledger.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.cfg.Logger.Warn("cannot remove list of pulled images", "err", err)
	}
}

// diskIsLow returns a function that reports whether one of the engine's disks is low on space. It ignores disks that
// the daemon cannot see.
func (c *Cleaner) diskIsLow(ctx context.Context) func() bool {
	dirs, _ := c.cfg.Store.Directories(ctx)
	return func() bool {
		return slices.ContainsFunc(dirs, func(dir string) bool {
			used, free, err := c.space(dir)
			return err == nil && lowOnSpace(used, free)
		})
	}
}

// diskSpace leaves out the blocks that are reserved, as df does for its percentage.
func diskSpace(dir string) (used, free uint64, err error) {
	space, err := diskspace.Of(dir)
	return space.Used, space.Free, err
}
