package engineclient

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
)

// newProxy returns an HTTP proxy to the engine. Every request has its own connection: there are few requests, and
// some last long.
func newProxy(cli *client.Client) *httputil.ReverseProxy {
	dial := cli.Dialer()
	return &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(&url.URL{Scheme: "http", Host: "docker"})
			p.Out.URL.RawQuery = p.In.URL.RawQuery
			p.Out.Host = "docker"
		},
		Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }},
		FlushInterval: -1, // send the output of a command at once
		ErrorLog:      slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() != nil {
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadGateway)
			_ = json.NewEncoder(w).Encode(types.ErrorResponse{Message: ErrUnavailable.Error() + ": " + err.Error()})
		},
	}
}

// Pass implements Engine. The engine may respond before the whole body of the request was sent.
func (a *Adapter) Pass(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).EnableFullDuplex() // fails for test recorders, which do not need it
	a.proxy.ServeHTTP(w, r)
}

// ExecContainer implements Engine.
func (a *Adapter) ExecContainer(ctx context.Context, execID string) (string, error) {
	e, err := a.InspectExec(ctx, execID)
	return e.ContainerID, err
}

// InspectExec returns the state of a command (exec instance).
func (a *Adapter) InspectExec(ctx context.Context, execID string) (container.ExecInspect, error) {
	return call(ctx, a, func(cli *client.Client) (container.ExecInspect, error) {
		return cli.ContainerExecInspect(ctx, execID)
	})
}
