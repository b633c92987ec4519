// Package imageproxy lets a node's Docker Engine pull stored images from the cluster's image store.
//
// Engines pull from loopback addresses without TLS and without a setting. So while a pull runs, the agent is a
// read-only registry on 127.0.0.1, with a password that only the engine gets, and passes on what it reads from the
// managers. Nothing is written to disk on the way, and the engine asks only for the layers that it lacks. 'docker load'
// would need all layers with the containerd store. Afterwards the image has only the name [engineclient.ImageName], by
// which later tasks find it without any manager.
package imageproxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
)

const (
	// renameLimit limits the calls after a pull, which go on when its task has ended.
	renameLimit = 30 * time.Second
	// maxPulls is enough for two damaged copies, each of which containerd may try to finish once more.
	maxPulls = 6
)

// Engine is an engine whose Image and Pull also work for stored images.
type Engine struct {
	engineclient.Engine
	store    engineclient.ImageStore
	registry *registry
	log      *slog.Logger
	// damagePause is the first pause after a damaged layer. containerd needs a moment to drop what it has got.
	damagePause time.Duration
}

// New returns an engine that reads stored images with blobs. It opens no port yet.
func New(e engineclient.Engine, store engineclient.ImageStore, blobs *blobfetch.Fetcher, log *slog.Logger) *Engine {
	return &Engine{Engine: e, store: store, registry: newRegistry(blobs), log: log, damagePause: time.Second / 2}
}

// Image implements engineclient.Engine.
func (e *Engine) Image(ctx context.Context, ref string) (string, error) {
	return e.Engine.Image(ctx, engineclient.ImageName(ref))
}

// Pull implements engineclient.Engine. The error for a stored image may match the errors of package blobfetch.
func (e *Engine) Pull(ctx context.Context, ref, auth string, responded func()) error {
	name, ours := strings.CutPrefix(ref, cluster.ImageHost+"/")
	if !ours {
		return e.Engine.Pull(ctx, ref, auth, responded)
	}
	name, id, pinned := strings.Cut(name, "@")
	if !pinned { // the engine would ask DNS for the host, and send the credentials there
		return fmt.Errorf(
			"an image stored in the cluster needs its digest; name it as %s, and see 'miniswarm image ls'", name)
	}
	err := e.pullUndamaged(ctx, id, engineclient.ImageName(ref), responded)
	if errors.Is(err, blobfetch.ErrMissing) || errors.Is(err, blobfetch.ErrDamaged) {
		return fmt.Errorf("%w; push the image again with 'miniswarm image push %s'", err, name)
	}
	return err
}

// pullUndamaged pulls again after a damaged layer. Damage shows at the layer's end, when the engine has the bytes.
func (e *Engine) pullUndamaged(ctx context.Context, id, name string, responded func()) error {
	before, _ := e.registry.lastDamage()
	pauses := retry.Pauses{Min: e.damagePause, Max: 4 * e.damagePause}
	for attempt := 1; ; attempt++ {
		err := e.pullOnce(ctx, id, name, responded)
		// The engine shares a layer among pulls, so another pull may have met the damage.
		count, damage := e.registry.lastDamage()
		switch {
		case err == nil || count == before || ctx.Err() != nil || errors.Is(err, engineclient.ErrUnavailable) ||
			errors.Is(err, blobfetch.ErrUnreachable):
			return err
		case attempt == maxPulls:
			return fmt.Errorf("%w (%v)", damage, err)
		}
		e.log.Warn("layer is damaged, pulling again", "image", name, "err", damage,
			"todo", "if this repeats, check the disk of that manager")
		if !retry.Sleep(ctx, pauses.Next()) {
			return context.Cause(ctx)
		}
	}
}

func (e *Engine) pullOnce(ctx context.Context, id, name string, responded func()) error {
	// An engine repeats a failed download for a minute, and its error would hide the cause.
	pulling, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	p, err := e.registry.begin(abort)
	if err != nil {
		return err
	}
	source := p.repository + "@" + id
	err = e.Engine.Pull(pulling, source, p.auth, responded)
	e.registry.end(p)
	switch {
	case err == nil:
		return e.rename(ctx, source, name)
	case pulling.Err() != nil:
		return context.Cause(pulling)
	case !p.reached.Load() && !errors.Is(err, engineclient.ErrUnavailable):
		return fmt.Errorf("%w; the Docker Engine gets such an image from the miniswarm daemon at 127.0.0.1, "+
			"so both must run in one network namespace, and no firewall may block loopback", err)
	case p.zstd.Load():
		if info, infoErr := e.Info(ctx); infoErr == nil && storedimages.LacksZstd(info.ServerVersion) {
			return fmt.Errorf("%w; Docker Engine %s %s", err, info.ServerVersion, storedimages.NoZstd)
		}
	}
	return err
}

func (e *Engine) rename(ctx context.Context, source, name string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renameLimit)
	defer cancel()
	if err := e.store.Tag(ctx, source, name); err != nil {
		return fmt.Errorf("name the pulled image: %w", err)
	}
	if err := e.store.RemoveName(ctx, source); err != nil { // the name goes when the image is removed
		e.log.Debug("image keeps its temporary name", "name", source, "err", err)
	}
	return nil
}
