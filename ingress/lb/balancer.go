package lb

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

// Balancer distributes connections or requests over backends. Use New.
type Balancer struct {
	cfg     Config
	pool    *pool
	changed chan struct{} // capacity 1; the list of backends has changed
	ready   chan struct{} // closed when it listens

	ran      atomic.Bool
	listener net.Listener // set before ready is closed

	clients    atomic.Int64
	active     atomic.Int64
	turnedAway atomic.Int64
	requests   atomic.Int64
	resent     atomic.Int64
}

// front accepts clients, in one of the two modes.
type front interface {
	// serve accepts clients on ln until drain is called. It then returns nil.
	serve(ln net.Listener) error
	// drain stops accepting, and waits until all connections or requests have finished or ctx ends. It reports
	// whether they have finished.
	drain(ctx context.Context) bool
	// wait waits until everything has ended. Cancel the context of the front first.
	wait()
}

// New checks the configuration. It starts nothing and opens nothing.
func New(cfg Config) (*Balancer, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	b := &Balancer{cfg: cfg, changed: make(chan struct{}, 1), ready: make(chan struct{})}
	b.pool = newPool(cfg.Policy, cfg.Seed, b.newBackend)
	return b, nil
}

func (b *Balancer) newBackend(address string) *backend {
	be := newBackend(address, b.cfg.Check, b.cfg.Log, func() {
		if noneUp(b.pool.list()) {
			b.cfg.Log.Error("all backends are down",
				"effect", "clients may fail until a backend recovers",
				"todo", "check that the nodes are up, and that a service with running replicas publishes the port")
		}
	})
	if b.cfg.Mode == HTTP {
		be.keepAlivePool = b.newKeepAlivePool(be)
	}
	return be
}

// Ready returns a channel that is closed when the Balancer listens.
func (b *Balancer) Ready() <-chan struct{} { return b.ready }

// Addr returns the listen address, or nil before Ready is closed.
func (b *Balancer) Addr() net.Addr {
	select {
	case <-b.ready:
		return b.listener.Addr()
	default:
		return nil
	}
}

// SetBackends replaces the list of backends, which are host:port addresses. Duplicates are ignored. Backends that
// stay keep their state. Removed backends get no new connections, and finish those that they have. It may be called
// at any time. An invalid address is an error, and nothing changes.
func (b *Balancer) SetBackends(addresses []string) error {
	valid, err := validBackends(addresses)
	if err != nil {
		return err
	}
	b.pool.set(valid)
	pacing.Send(b.changed)
	return nil
}

// Run listens and balances until ctx ends, then drains and returns nil. It returns an error if it cannot listen or
// if the Source fails. It may be called once.
func (b *Balancer) Run(ctx context.Context) error {
	if b.ran.Swap(true) {
		return fmt.Errorf("load balancer: Run called twice%s", hintBug)
	}
	ln := b.cfg.Listener
	if ln == nil {
		var lc net.ListenConfig
		var err error
		if ln, err = lc.Listen(ctx, "tcp", b.cfg.Listen); errors.Is(err, syscall.EADDRINUSE) {
			return fmt.Errorf("load balancer: %w; stop the program that uses the port ('ss -tlpn' shows it), "+
				"or choose another --listen", err)
		} else if errors.Is(err, syscall.EACCES) {
			return fmt.Errorf("load balancer: %w; run it as root, or give --listen a port above 1023", err)
		} else if err != nil {
			return fmt.Errorf("load balancer: %w", err)
		}
	}
	b.listener = ln
	close(b.ready)
	b.cfg.Log.Info("load balancer is listening", "address", ln.Addr().String(), "mode", b.cfg.Mode.String())

	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// Connections, requests and checks continue after ctx has ended, for Grace at most.
	lives, cut := context.WithCancel(context.WithoutCancel(ctx))
	defer cut()

	watching := startWatcher(lives, b.watchers)
	following := startWatcher(serving, func(ctx context.Context) {
		if err := b.follow(ctx); err != nil {
			stop(err)
		}
	})
	front := b.newFront(lives)
	accepting := startWatcher(serving, func(context.Context) {
		if err := front.serve(ln); err != nil {
			stop(fmt.Errorf("load balancer: %w; its socket has failed: a restart opens a new one", err))
		}
	})

	<-serving.Done()
	drained := b.drain(front)
	cut()
	accepting.stop()
	front.wait()
	following.stop()
	watching.stop()
	for _, be := range b.pool.list() {
		be.closeIdle()
	}
	b.cfg.Log.Info("load balancer has stopped", "drained", drained)
	if ctx.Err() == nil {
		return context.Cause(serving)
	}
	return nil
}

func (b *Balancer) newFront(lives context.Context) front {
	if b.cfg.Mode == HTTP {
		return newHTTPFront(b, lives)
	}
	return newTCPFront(b, lives)
}

// follow reads the backends from the source, if there is one.
func (b *Balancer) follow(ctx context.Context) error {
	if b.cfg.Source == nil {
		return nil
	}
	if err := b.cfg.Source.Follow(ctx, b.SetBackends); err != nil && ctx.Err() == nil {
		return fmt.Errorf("load balancer: cannot follow the list of backends: %w", err)
	}
	return nil
}

// drain lets connections and requests finish within Grace, and reports whether they did.
func (b *Balancer) drain(f front) bool {
	ctx, cancel := context.WithTimeout(context.Background(), max(0, b.cfg.Grace))
	defer cancel()
	return f.drain(ctx)
}
