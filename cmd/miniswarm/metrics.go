package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file has "miniswarm metrics", which prints a node's metrics or serves them to Prometheus.

func metricsCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "metrics",
		Usage:     "Print a node's metrics, or serve them to Prometheus",
		ArgsUsage: "[NODE]",
		Category:  cmdenv.GroupHealth,
		Description: `With --listen, the command serves until you press Ctrl-C:
  /metrics, /healthz and /readyz   of this node
  /nodes/NODE/metrics and so on    of any node, if this one is a manager
The rest of the daemon's API is never exposed on this port.`,
		UsageText: `miniswarm metrics
miniswarm metrics vm3
miniswarm metrics --listen 127.0.0.1:9323`,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name:  "listen",
				Usage: "Serve metrics at this address, which must be a loopback address such as 127.0.0.1:9323",
			},
		},
		Action: func(c *cli.Context) error {
			if c.NArg() > 1 || c.NArg() == 1 && c.IsSet("listen") {
				return clikit.UsageError("miniswarm metrics: name one node at most; with --listen, do not name a node")
			}
			cl, err := cmdenv.NewClient(c)
			if err != nil {
				return err
			}
			defer cl.Close()
			if addr := c.String("listen"); addr != "" {
				return serveMetrics(c, e, cl, addr)
			}
			path := "/metrics"
			if c.NArg() > 0 {
				path = api.NodePage.Path(c.Args().First(), "metrics")
			}
			text, err := daemonclient.Get(c.Context, cl, path)
			if err != nil {
				return cmdenv.WithAdvice(err, c)
			}
			_, err = e.Stdout.Write(text)
			return err
		},
	}
}

// serveMetrics serves the metrics at a loopback address until the command is interrupted.
func serveMetrics(c *cli.Context, e *cmdenv.Env, cl *client.Client, addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); err != nil || host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return clikit.UsageError(
			"invalid --listen %s: metrics have no access control, so use a loopback address such as 127.0.0.1:9323",
			addr,
		)
	}
	if _, err := cl.Ping(c.Context); err != nil {
		return cmdenv.WithAdvice(err, c)
	}
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return fmt.Errorf("cannot serve metrics: %w; choose another address or port with --listen", err)
	}
	server := metricsServer(cl.HTTPClient().Transport)
	stop := context.AfterFunc(c.Context, func() { _ = server.Close() })
	defer stop()
	fmt.Fprintf(e.Stderr, "Serving metrics at http://%s/metrics. Press Ctrl-C to stop.\n", ln.Addr())
	if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("stopped serving metrics: %w; run this command again", err)
	}
	return nil
}

// metricsServer limits the time to send a request. The daemon's response may take longer.
func metricsServer(socket http.RoundTripper) *http.Server {
	return &http.Server{Handler: metricsProxy(socket), ReadTimeout: 10 * time.Second}
}

// metricsProxy passes on requests for metrics and health to the daemon's socket, and no others.
func metricsProxy(socket http.RoundTripper) http.Handler {
	pass := func(path func(*http.Request) string) http.Handler {
		return &httputil.ReverseProxy{Transport: socket, Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL, _ = url.Parse("http://miniswarm" + path(p.In)) // the paths are escaped
			p.Out.Host = "miniswarm"
		}}
	}
	mux := http.NewServeMux()
	for _, page := range []string{"metrics", "healthz", "readyz"} {
		mux.Handle("GET /"+page, pass(func(*http.Request) string { return "/" + page }))
		ofNode := pass(func(r *http.Request) string { return api.NodePage.Path(r.PathValue("id"), page) })
		mux.HandleFunc("GET /nodes/{id}/"+page, func(w http.ResponseWriter, r *http.Request) {
			if strings.ContainsAny(r.PathValue("id"), "/?%") {
				http.NotFound(w, r) // not a node, but it could lead to another path of the API
				return
			}
			ofNode.ServeHTTP(w, r)
		})
	}
	return mux
}
