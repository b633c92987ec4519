package engineapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/enginedial"
)

// engine is the connection to the local Docker Engine.
type engine struct {
	address string // as configured, for messages
	http    *http.Client
	proxy   *httputil.ReverseProxy
	info    engineInfo
}

// engineHost is the host name in requests to the engine, which ignores it.
const engineHost = "docker"

func newEngine(address string, logger *slog.Logger) (*engine, error) {
	network, addr, err := parseAddress(address)
	if err != nil {
		return nil, err
	}
	e := &engine{address: address}
	var dialer enginedial.Dialer
	transport := nearestVersion{&http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, network, addr)
		},
		DisableCompression:  true, // answers are passed on unchanged
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     time.Minute,
	}}
	e.http = &http.Client{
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
			closeAfterAnswer(resp.Header, resp.Request)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			closeAfterAnswer(w.Header(), r)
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

func (e *engine) unreachable(err error) error {
	if errors.Is(err, enginedial.ErrStopped) {
		return httpapi.Errorf(http.StatusBadGateway, "the Docker Engine at %s does not answer: %v",
			e.address, enginedial.ErrStopped)
	}
	return httpapi.Errorf(http.StatusBadGateway,
		"the Docker Engine at %s does not answer: %v; check it with 'systemctl status docker' on its machine",
		e.address, err)
}

// isUnreachable reports whether an error means that the engine did not answer.
func isUnreachable(err error) bool {
	e, ok := errors.AsType[*httpapi.Error](err)
	return ok && e.Status == http.StatusBadGateway
}

func unreadableAnswer(err error) error {
	return httpapi.Errorf(http.StatusBadGateway,
		"cannot read the answer of the Docker Engine: %v; if this repeats, see 'journalctl -u docker'", err)
}

// ServeHTTP passes a request on to the engine, including streams and hijacked connections. The engine may answer before
// it has read the whole body, as docker load does.
func (e *engine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.proxy.ServeHTTP(w, fullDuplex(w, r))
}

// open sends a request to the engine and returns the answer, whatever its status. The caller closes the body.
func (e *engine) open(
	ctx context.Context, method, path string, query url.Values, header http.Header,
) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+engineHost+path, nil)
	if err != nil {
		return nil, err
	}
	req.URL.RawQuery = query.Encode()
	for k, v := range header {
		req.Header[k] = v
	}
	resp, err := e.http.Do(req)
	if err != nil {
		return nil, e.unreachable(err)
	}
	return resp, nil
}

// maxEngineAnswer is the largest answer that is merged. The lists of a busy engine are well below it.
const maxEngineAnswer = 64 << 20

// get sends a GET request to the engine and decodes the answer into v. An error of the engine keeps its status and
// text. After mergeTimeout the engine is taken to be unreachable.
func (e *engine) get(ctx context.Context, path string, query url.Values, v any) error {
	ctx, cancel := context.WithTimeout(ctx, mergeTimeout)
	defer cancel()
	resp, err := e.open(ctx, http.MethodGet, path, query, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return decodeAnswer(resp, v)
}

func decodeAnswer(resp *http.Response, v any) error {
	if resp.StatusCode >= http.StatusMultipleChoices {
		host, _ := os.Hostname() // the request may have been forwarded from another machine
		return httpapi.ReadError(resp, "the Docker Engine on "+cmp.Or(host, "the node that handled this request"))
	}
	err := json.NewDecoder(io.LimitReader(resp.Body, maxEngineAnswer)).Decode(v)
	if err != nil && !errors.Is(err, io.EOF) {
		return unreadableAnswer(err)
	}
	return nil
}

// toEngine passes a request on to the local engine, with the path that the client sent.
func (s *Server) toEngine(w http.ResponseWriter, r *http.Request) {
	s.engine.ServeHTTP(w, withOriginalPath(r))
}

// passToEngine is toEngine as a handler.
func (s *Server) passToEngine(w http.ResponseWriter, r *http.Request) error {
	s.toEngine(w, r)
	return nil
}
