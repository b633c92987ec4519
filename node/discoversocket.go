package node

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/internal/access/caller"
)

// This file serves a second, read-only API socket for service discovery. Containers labeled miniswarm.socket=discover
// get it in place of the daemon's own socket, which would give them root on every node.

// discoverSocket returns the path of the socket for containers with miniswarm.socket=discover.
func discoverSocket(cfg Config) string { return filepath.Join(cfg.RunDir, "discover", "api.sock") }

// listenForDiscovery opens the socket to every user of a container that mounts it, because tools such as Prometheus do
// not run as root. Its directory keeps out the users of the machine.
func listenForDiscovery(path string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	l, err := createSocket(path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o666); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// openDiscovery makes the socket, and returns the function that serves it until ctx ends. A daemon that cannot make it
// works without: only the tasks that need it fail.
func openDiscovery(cfg Config, h http.Handler) (serve func(context.Context)) {
	l, err := listenForDiscovery(discoverSocket(cfg))
	if err != nil {
		cfg.Logger.Warn("cannot make socket for discovery", "err", err,
			"todo", "if services with miniswarm.socket=discover run here, choose another --run-dir")
		return func(context.Context) {}
	}
	return func(ctx context.Context) {
		server := newSocketServer(ctx, h, cfg.Logger)
		defer context.AfterFunc(ctx, func() { _ = server.Close() })()
		_ = server.Serve(l) // it ends when the server is closed
	}
}

func newSocketServer(ctx context.Context, h http.Handler, logger *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext:       caller.WithPeer,
	}
}
