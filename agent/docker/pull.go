package docker

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/distribution/reference"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// These limits say how long a task whose image is on the node waits for the registry's first response. The engine
// reports that response only after TLS, a token and several requests.
const (
	// restartResponseTimeout is for a replica that is missing. The engine's own limits are 10 s and more, and would
	// delay every restart while the registry is down.
	restartResponseTimeout = 2 * time.Second
	// pullResponseTimeout is for all other tasks: somebody has asked for them, and expects the registry's image.
	pullResponseTimeout = 30 * time.Second
)

var imageID = regexp.MustCompile(`^(sha256:)?[0-9a-f]{64}$`)

// pinned reports whether a reference names exactly one image, so that the local image needs no update.
func pinned(ref string) bool {
	if imageID.MatchString(ref) {
		return true
	}
	named, err := reference.ParseNormalizedNamed(ref)
	if err != nil {
		return false
	}
	_, ok := named.(reference.Digested)
	return ok
}

// Images pulls images. Tasks that need the same image at the same time share one pull. It is safe for concurrent
// use.
type Images struct {
	engine engineclient.Engine

	mu    sync.Mutex
	pulls map[pullKey]*pull // guarded by mu
}

// NewImages returns the images of an engine.
func NewImages(e engineclient.Engine) *Images {
	return &Images{engine: e, pulls: map[pullKey]*pull{}}
}

type pullKey struct{ ref, auth string }

// pull is one running pull. It is canceled when no task waits for it.
type pull struct {
	cancel    context.CancelFunc
	responded chan struct{} // closed when the registry has responded
	done      chan struct{} // closed after err is set
	err       error
	waiting   int // guarded by Images.mu
}

// Fetch pulls an image. present means that the node has an image of this name. Then Fetch returns an error if the
// registry does not respond within restartResponseTimeout.
func (im *Images) Fetch(ctx context.Context, ref, auth string, present bool) error {
	if present {
		return im.fetch(ctx, pullKey{ref, auth}, restartResponseTimeout)
	}
	return im.fetch(ctx, pullKey{ref, auth}, 0)
}

// fetch pulls an image. It returns an error if the registry does not respond within limit; 0 is no limit.
func (im *Images) fetch(ctx context.Context, key pullKey, limit time.Duration) error {
	p := im.join(ctx, key)
	defer im.leave(p)
	var timedOut <-chan time.Time
	if limit > 0 {
		t := time.NewTimer(limit)
		defer t.Stop()
		timedOut = t.C
	}
	for responded := p.responded; ; {
		select {
		case <-p.done:
			return p.err
		case <-responded:
			responded, timedOut = nil, nil
		case <-timedOut:
			return fmt.Errorf("the registry did not answer within %s", limit)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (im *Images) join(ctx context.Context, key pullKey) *pull {
	im.mu.Lock()
	defer im.mu.Unlock()
	if p := im.pulls[key]; p != nil {
		p.waiting++
		return p
	}
	// The pull must not end with ctx, because other tasks may wait for it.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	p := &pull{cancel: cancel, responded: make(chan struct{}), done: make(chan struct{}), waiting: 1}
	im.pulls[key] = p
	go func() {
		p.err = im.engine.Pull(ctx, key.ref, key.auth, sync.OnceFunc(func() { close(p.responded) }))
		im.mu.Lock()
		if im.pulls[key] == p {
			delete(im.pulls, key)
		}
		im.mu.Unlock()
		close(p.done)
	}()
	return p
}

// leave stops waiting for a pull. The last task to leave cancels the pull and waits for its goroutine.
func (im *Images) leave(p *pull) {
	im.mu.Lock()
	p.waiting--
	last := p.waiting == 0
	if last {
		p.cancel()
		for key, q := range im.pulls {
			if q == p {
				delete(im.pulls, key) // the next task starts a new pull
			}
		}
	}
	im.mu.Unlock()
	if last {
		<-p.done
	}
}

// ensure makes sure that the node has a task's image (swarm-semantics.md, 12.2). A pinned image that exists is used
// as it is. Any other image is pulled, because the registry may have a newer one. If that fails and the node has an
// image of this name, the image is used, and the error is returned as warning.
func (im *Images) ensure(ctx context.Context, t *cluster.Task, offline bool) (warning, err error) {
	return im.get(ctx, t.Spec.ContainerSpec.Image, t.RegistryAuth, offline, !t.StartAfter.IsZero())
}

// Prefetch makes sure that the node has an image, by the rules for a task, before that task comes to the node.
func (im *Images) Prefetch(ctx context.Context, ref, auth string, offline bool) error {
	_, err := im.get(ctx, ref, auth, offline, true) // the task warns if it has to use the node's own image
	return err
}

func (im *Images) get(ctx context.Context, ref, auth string, offline, isRestart bool) (warning, err error) {
	_, missing := im.engine.Image(ctx, ref)
	if errors.Is(missing, engineclient.ErrUnavailable) || ctx.Err() != nil {
		return nil, missing
	}
	if missing == nil && prefersLocalImage(ref, offline) {
		return nil, nil
	}
	var pullErr error
	switch {
	case isRestart: // a replica is down, and retries would keep it from a node that has the image
		pullErr = im.Fetch(ctx, ref, auth, missing == nil)
	case missing == nil:
		pullErr = im.fetch(ctx, pullKey{ref, auth}, pullResponseTimeout)
	default:
		pullErr = im.fetchWithRetries(ctx, pullKey{ref, auth})
	}
	switch {
	case pullErr == nil:
		return nil, nil
	case errors.Is(pullErr, engineclient.ErrUnavailable) || ctx.Err() != nil:
		return nil, pullErr
	case missing == nil:
		return pullErr, nil
	case !failsEverywhere(pullErr):
		pullErr = fmt.Errorf("%w: %w", errPullFailedHere, pullErr)
	}
	//lint:ignore ST1005 the engine's words, which clients match on
	return nil, fmt.Errorf("No such image: %s (%w)", ref, pullErr)
}

// prefersLocalImage reports whether an image that the node has is used without asking the registry.
func prefersLocalImage(ref string, offline bool) bool { return offline || pinned(ref) }
