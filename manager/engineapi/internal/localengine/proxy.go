// Package localengine is the API server's connection to the Docker Engine of its own node. It passes requests on, asks
// the engine and its registries, and shows the cluster's networks in the place of their local parts.
package localengine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/access/routes"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
)

// Engine is the connection to the local Docker Engine.
type Engine struct {
	Client  *http.Client // sends what is not passed on
	address string       // as configured, for messages
	proxy   *httputil.ReverseProxy
	info    engineInfo
}

// engineHost is the host name in requests to the engine, which ignores it.
const engineHost = "docker"

// New returns the engine at an address in the form of DOCKER_HOST. It does not connect yet.
func New(address string, logger *slog.Logger) (*Engine, error) {
	network, addr, err := parseAddress(address)
	if err != nil {
		return nil, err
	}
	e := &Engine{address: address}
	var dialer engineclient.Dialer
	transport := nearestVersion{&http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, network, addr)
		},
		DisableCompression:  true, // responses are passed on unchanged
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     time.Minute,
	}}
	e.Client = &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	e.proxy = &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(&url.URL{Scheme: "http", Host: engineHost})
			p.Out.URL.RawQuery = p.In.URL.RawQuery
			p.Out.Host = engineHost
		},
		Transport:     transport,
		FlushInterval: -1, // logs, stats and builds must not wait for a full buffer
		ErrorLog:      slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		ModifyResponse: func(resp *http.Response) error {
			e.info.storeHeaders(resp.Header)
			httpapi.CloseAfterResponse(resp.Header, resp.Request)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			httpapi.CloseAfterResponse(w.Header(), r)
			if r.Context().Err() == nil {
				httpapi.WriteError(w, e.unreachable(err))
			}
		},
	}
	return e, nil
}

// parseAddress splits an address in the form of DOCKER_HOST. A local engine needs only unix sockets and plain TCP.
func parseAddress(address string) (network, addr string, err error) {
	scheme, rest, ok := strings.Cut(address, "://")
	switch {
	case ok && scheme == "unix" && rest != "":
		return "unix", rest, nil
	case ok && (scheme == "tcp" || scheme == "http") && rest != "":
		if addr, _, err := net.SplitHostPort(rest); err == nil && addr != "" {
			return "tcp", rest, nil
		}
	}
	return "", "", fmt.Errorf("invalid engine address %q: use unix:///path or tcp://host:port", address)
}

func (e *Engine) unreachable(err error) error {
	if errors.Is(err, engineclient.ErrStopped) {
		return apierror.New(http.StatusBadGateway, "the Docker Engine at %s does not answer: %v",
			e.address, engineclient.ErrStopped)
	}
	return apierror.New(http.StatusBadGateway,
		"the Docker Engine at %s does not answer: %v; check it with 'systemctl status docker' on its machine",
		e.address, err)
}

// IsUnreachable reports whether an error means that the engine did not respond.
func IsUnreachable(err error) bool {
	e, ok := errors.AsType[*apierror.Error](err)
	return ok && e.Status == http.StatusBadGateway
}

// UnreadableResponse returns the error for a response of the engine that cannot be decoded.
func UnreadableResponse(err error) error {
	return apierror.New(http.StatusBadGateway,
		"cannot read the answer of the Docker Engine: %v; if this repeats, see 'journalctl -u docker'", err)
}

// ServeHTTP passes a request on to the engine with the path that the client sent, including streams and hijacked
// connections. The engine may respond before it has read the whole body, as docker load does.
func (e *Engine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.pass(w, apiversion.Restore(r))
}

// pass refuses all requests of deploy keys and read-only keys, because the engine would not enforce their permissions.
func (e *Engine) pass(w http.ResponseWriter, r *http.Request) {
	if g := caller.Of(r.Context()).Grant; g != nil {
		httpapi.WriteError(w, routes.Refusal(g, r))
		return
	}
	e.proxy.ServeHTTP(w, httpapi.FullDuplex(w, r))
}

// Open sends a request to the engine and returns the response, whatever its status. The caller closes the body.
func (e *Engine) Open(
	ctx context.Context, method, path string, query url.Values, header http.Header,
) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+engineHost+path, nil)
	if err != nil {
		return nil, err
	}
	req.URL.RawQuery = query.Encode()
	maps.Copy(req.Header, header)
	resp, err := e.Client.Do(req)
	if err != nil {
		return nil, e.unreachable(err)
	}
	return resp, nil
}

// maxEngineResponse is the largest response that is merged. The lists of a busy engine are well below it.
const maxEngineResponse = 64 << 20

// Get sends a GET request to the engine and decodes the response into v. An error of the engine keeps its status and
// text. After GetTimeout the engine is taken to be unreachable.
func (e *Engine) Get(ctx context.Context, path string, query url.Values, v any) error {
	ctx, cancel := context.WithTimeout(ctx, GetTimeout)
	defer cancel()
	resp, err := e.Open(ctx, http.MethodGet, path, query, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return DecodeResponse(resp, v)
}

// DecodeResponse decodes an engine's response into v, or returns its error.
func DecodeResponse(resp *http.Response, v any) error {
	if resp.StatusCode >= http.StatusMultipleChoices {
		host, _ := os.Hostname() // the request may have been forwarded from another machine
		return httpapi.ReadError(resp, "the Docker Engine on "+cmp.Or(host, "the node that handled this request"))
	}
	err := json.NewDecoder(io.LimitReader(resp.Body, maxEngineResponse)).Decode(v)
	if err != nil && !errors.Is(err, io.EOF) {
		return UnreadableResponse(err)
	}
	return nil
}

// Pass is ServeHTTP for handlers that return an error.
func (e *Engine) Pass(w http.ResponseWriter, r *http.Request) error {
	e.ServeHTTP(w, r)
	return nil
}

// PassForNetwork passes a request about a network on to the engine, under the engine's name for the network.
func (e *Engine) PassForNetwork(w http.ResponseWriter, r *http.Request, name, action string) {
	r2 := r.WithContext(r.Context())
	r2.URL = &url.URL{
		Path:     apiversion.Path(r, "/networks/"+name+action),
		RawPath:  apiversion.Path(r, "/networks/"+url.PathEscape(name)+action),
		RawQuery: r.URL.RawQuery,
	}
	e.pass(w, r2)
}
