package docker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

const (
	// pingEvery is the interval between pings while the engine is up, and downPingInterval the interval while it is
	// down.
	pingEvery, downPingInterval = 2 * time.Second, 500 * time.Millisecond
	// hangLimit is how long an engine may take to respond to a ping. An overloaded machine needs seconds.
	hangLimit = 15 * time.Second
	// stallLimit is how long it may take until its events count as delayed.
	stallLimit = 500 * time.Millisecond
)

// Presence tracks whether Docker Engine is available. The engine is "gone" while it is stopping, stopped, starting or
// hung. A nil Presence always reports the engine as available.
type Presence struct {
	engine  engineclient.Engine
	ping    func(context.Context) error
	changed func(gone bool)
	lost    chan struct{} // capacity 1; wakes Run

	pingedAt atomic.Pointer[time.Time] // nil unless a ping awaits its response
	timedOut atomic.Bool               // the last ping got no response within hangLimit

	mu      sync.Mutex
	present context.Context         // guarded by mu; has ended while the engine is gone
	end     context.CancelCauseFunc // guarded by mu; ends present
}

// NewPresence returns the presence of an engine, which is up to date while Run runs. ping asks the engine for a
// response; if it is nil, an engine that hangs is not noticed. changed is called after each change.
func NewPresence(e engineclient.Engine, ping func(context.Context) error, changed func(gone bool)) *Presence {
	p := &Presence{engine: e, ping: ping, changed: changed, lost: make(chan struct{}, 1)}
	p.present, p.end = context.WithCancelCause(context.Background())
	return p
}

// Gone reports whether the engine is gone.
func (p *Presence) Gone() bool { return p != nil && p.current().Err() != nil }

// Stalled reports whether the engine is slow to respond, but not gone yet. Nothing then notices a container's exit.
func (p *Presence) Stalled() bool {
	if p == nil || p.Gone() {
		return false
	}
	at := p.pingedAt.Load()
	return at != nil && time.Since(*at) > stallLimit
}

func (p *Presence) current() context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.present
}

// Lose records a sign that the engine is gone. Run finds out when it is back.
func (p *Presence) Lose() {
	if p != nil && p.set(true) {
		pacing.Send(p.lost)
	}
}

func (p *Presence) set(gone bool) (changed bool) {
	p.mu.Lock()
	changed = gone != (p.present.Err() != nil)
	if gone {
		p.end(engineclient.ErrUnavailable)
	} else if changed {
		p.present, p.end = context.WithCancelCause(context.Background())
	}
	p.mu.Unlock()
	if changed {
		p.changed(gone)
	}
	return changed
}

// Run asks the engine periodically until ctx ends.
func (p *Presence) Run(ctx context.Context) error {
	for {
		wasGone := p.Gone()
		responds := p.responds(ctx, wasGone)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if responds == wasGone { // a response does not undo a loss that came after the ping
			p.set(!responds)
		}
		pause := pingEvery
		if p.Gone() {
			pause = downPingInterval
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-p.lost:
		case <-time.After(pacing.UntilBeat(pause)):
		}
	}
}

// responds reports whether the engine responds. While engine 20.10 shuts down, it still responds on old connections, so
// only a new one shows that an engine is back. New connections are rare otherwise: each needs a request to systemd.
func (p *Presence) responds(ctx context.Context, wasGone bool) bool {
	needsNewConnection := wasGone || p.ping == nil
	if needsNewConnection && !p.engine.Alive(ctx) {
		p.timedOut.Store(false)
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, hangLimit)
	defer cancel()
	p.pingedAt.Store(new(time.Now()))
	defer p.pingedAt.Store(nil)
	responds := p.ping == nil || p.ping(ctx) == nil
	p.timedOut.Store(!responds && ctx.Err() != nil)
	return responds
}

// during runs step, and interrupts it if the engine goes. The error then matches [ErrUnavailable].
func (p *Presence) during(ctx context.Context, step func(context.Context) error) error {
	if p == nil {
		return step(ctx)
	}
	present := p.current()
	if present.Err() != nil {
		return engineclient.ErrUnavailable
	}
	stepCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(present, cancel)()
	err := step(stepCtx)
	switch {
	case ctx.Err() != nil:
	case errors.Is(err, context.Canceled) && present.Err() != nil:
		return engineclient.ErrUnavailable
	case errors.Is(err, engineclient.ErrUnavailable) && !p.engine.Alive(ctx) && ctx.Err() == nil:
		p.Lose()
	}
	return err
}
