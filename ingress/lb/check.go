package lb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/pires/go-proxyproto"
)

// This file has the active health checks of "miniswarm lb". A backend is marked down after Check.Fall failures in a
// row.

// watchers runs one watcher for each backend of the pool, until ctx ends.
func (b *Balancer) watchers(ctx context.Context) {
	running := map[*backend]*watcher{}
	for {
		current := map[*backend]bool{}
		for _, be := range b.pool.list() {
			current[be] = true
			if running[be] == nil {
				running[be] = startWatcher(ctx, func(ctx context.Context) { b.watch(ctx, be) })
			}
		}
		for be, w := range running {
			if !current[be] {
				w.stop()
				delete(running, be)
			}
		}
		select {
		case <-b.changed:
		case <-ctx.Done():
			for _, w := range running {
				w.stop()
			}
			return
		}
	}
}

// watcher is a goroutine that can be stopped and waited for.
type watcher struct {
	cancel context.CancelFunc
	ended  chan struct{}
}

func startWatcher(ctx context.Context, run func(context.Context)) *watcher {
	ctx, cancel := context.WithCancel(ctx)
	w := &watcher{cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(w.ended)
		run(ctx)
	}()
	return w
}

func (w *watcher) stop() {
	w.cancel()
	<-w.ended
}

// watch checks one backend until ctx ends. After a first failure it checks more often. So a dead node is detected
// after one interval and Fall timeouts, not after Fall intervals.
func (b *Balancer) watch(ctx context.Context, be *backend) {
	check := b.cfg.Check
	for {
		began := time.Now()
		err := b.probe(ctx, be.address)
		if ctx.Err() != nil {
			return
		}
		wait := check.Interval
		if be.checked(err) {
			wait /= 10
		}
		timer := time.NewTimer(max(0, wait-time.Since(began)))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return
		}
	}
}

// probe performs one check.
func (b *Balancer) probe(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Check.Timeout)
	defer cancel()
	conn, err := b.cfg.Dial(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("health check: %w", err)
	}
	if b.cfg.Check.Path == "" {
		reset(conn) // so that frequent checks leave no closed connections in the kernel
		return nil
	}
	if b.cfg.ProxyProtocol {
		// A backend may require the header. Without addresses it says that this is the balancer's own connection.
		_, _ = proxyproto.HeaderProxyFromAddrs(2, nil, nil).WriteTo(conn) // if it fails, so does the request
	}
	err = probeHTTP(ctx, conn, address, b.cfg.Check.Path)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("health check %s: no answer within %s", b.cfg.Check.Path, b.cfg.Check.Timeout)
	}
	return err
}

// probeHTTP requests path on conn, and closes conn.
func probeHTTP(ctx context.Context, conn net.Conn, address, path string) error {
	defer conn.Close()
	once := &http.Transport{
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		DisableKeepAlives: true,
	}
	base := url.URL{Scheme: "http", Host: address} // escapes the zone of an IPv6 address
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base.String()+path, nil)
	if err != nil {
		return fmt.Errorf("health check %s: %w", path, err)
	}
	req.Header.Set("User-Agent", "miniswarm-lb-check")
	resp, err := once.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("health check %s: %w", path, err)
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 4<<10)) // only the status counts
	if resp.StatusCode < 200 || resp.StatusCode > 399 {
		return fmt.Errorf("health check %s: the backend answered %s", path, resp.Status)
	}
	return nil
}
